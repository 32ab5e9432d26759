import { PassThrough, Readable } from "node:stream";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { logLinesIn } from "../../../src/features/diagnosis/routes/log-lines.ts";

const [web, plain, mount] = ["web.service", "plain.service", "data.mount"];
const hash = "f".repeat(64);

const bySystemd = (UNIT, MESSAGE, PRIORITY = "6") => ({
  _SYSTEMD_UNIT: "init.scope",
  UNIT,
  MESSAGE,
  PRIORITY,
});

const entries = [
  bySystemd(web, "Started"),
  { _SYSTEMD_UNIT: web, MESSAGE: "container start", PODMAN_EVENT: "start" },
  { _SYSTEMD_UNIT: web, MESSAGE: hash },
  { _SYSTEMD_UNIT: web, MESSAGE: "conmon <nwarn>", SYSLOG_IDENTIFIER: "conmon" },
  { _SYSTEMD_UNIT: web, MESSAGE: "grüß\n", CONTAINER_NAME: "web" },
  { _SYSTEMD_UNIT: web, MESSAGE: [...Buffer.from("\x1b[1mbold\r\n")], CONTAINER_NAME: "web" },
  { _SYSTEMD_UNIT: web, MESSAGE: "Error: no such image" },
  { _SYSTEMD_UNIT: plain, MESSAGE: hash },
  bySystemd(mount, "Mounted"),
  bySystemd(web, "Failed with result 'oom-kill'.", "4"),
];

async function messages(filter) {
  async function* bytewise() {
    for (const entry of entries) {
      for (const byte of Buffer.from(`${JSON.stringify({ __REALTIME_TIMESTAMP: "1", ...entry })}\n`)) {
        yield Buffer.of(byte);
      }
    }
  }

  const found = [];
  const all = { units: [web, plain, mount], containers: [web], failures: false, lines: 100 };
  for await (const line of logLinesIn(bytewise(), { ...all, ...filter })) {
    found.push(JSON.parse(line).message);
  }

  return found;
}

test("what systemd and Podman say about a service is left out, except for Podman's errors", async () => {
  assert.equal(await messages({}), ["grüß", "\x1b[1mbold", "Error: no such image", hash, "Mounted"]);
});

test("a kill for lack of memory is always shown", async () => {
  const kill = {
    ...bySystemd(web, "A process of this unit has been killed", "5"),
    MESSAGE_ID: "fe6faa94e7774663a0da52717891d8ef",
  };

  const journal = Readable.from([Buffer.from(`${JSON.stringify({ __REALTIME_TIMESTAMP: "1", ...kill })}\n`)]);
  const filter = { units: [web], containers: [web], failures: false, lines: 10, isReversed: false };
  const lines = await Readable.from(logLinesIn(journal, filter)).toArray();
  assert.is(JSON.parse(lines.join("")).message, "-- a process was killed for lack of memory --");
});

test("so is a kill by earlyoom, in either direction of the journal", async () => {
  const entries = [
    { _SYSTEMD_UNIT: "earlyoom.service", MESSAGE: "sending SIGKILL to process 7 uid 0" },
    { UNIT: web, MESSAGE_ID: "98e322203f7a4ed290d09fe03c09fe15", EXIT_STATUS: "137" },
  ].map((entry, index) => Buffer.from(`${JSON.stringify({ __REALTIME_TIMESTAMP: `${index}`, ...entry })}\n`));

  for (const isReversed of [false, true]) {
    const journal = Readable.from(isReversed ? entries.toReversed() : entries);
    const filter = { units: [web], containers: [web], failures: false, lines: 10, isReversed };
    const lines = await Readable.from(logLinesIn(journal, filter)).toArray();
    assert.is(JSON.parse(lines.join("")).message, "-- a process was killed for lack of memory --");
  }
});

test("only the lines that are kept count against the limit", async () => {
  assert.equal(await messages({ lines: 1 }), ["grüß"]);
});

test("systemd's failures are included on request", async () => {
  assert.equal((await messages({ failures: true })).slice(5), ["Failed with result 'oom-kill'."]);
});

const filter = { units: [web, plain], containers: [web], failures: false, lines: 100 };

const encode = (entry, index = 0) =>
  Buffer.from(`${JSON.stringify({ __REALTIME_TIMESTAMP: "1", __CURSOR: `i=${index}`, ...entry })}\n`);

const fromContainer = (MESSAGE, more = {}) => ({
  ...{ _SYSTEMD_UNIT: web, CONTAINER_NAME: "web", PRIORITY: "6", MESSAGE },
  ...more,
});

const partial = (message) => fromContainer(message, { CONTAINER_PARTIAL_MESSAGE: "true" });

async function linesIn(journal, more = {}) {
  const chunks = journal.map(encode);
  let text = "";
  const stream = Readable.from(more.isReversed ? chunks.reverse() : chunks);
  for await (const chunk of logLinesIn(stream, { ...filter, ...more })) text += chunk;

  return text.match(/.+/g)?.map((line) => JSON.parse(line)) ?? [];
}

const messagesIn = async (...args) => (await linesIn(...args)).map(({ message }) => message);

test("journald's notice of dropped lines is kept", async () => {
  const MESSAGE = "Suppressed 2333 messages from web.service";
  const notice = { _SYSTEMD_UNIT: "systemd-journald.service", OBJECT_SYSTEMD_UNIT: web, N_DROPPED: "2333" };
  assert.equal(await messagesIn([{ ...notice, MESSAGE }]), [`-- journald: ${MESSAGE} --`]);
});

test("a line that was split within a character is joined, in either direction", async () => {
  const bytes = [...Buffer.from("grüß\n")];
  const journal = [
    fromContainer("first\n"),
    partial("sei ge"),
    fromContainer("on stderr\n", { PRIORITY: "3" }),
    partial(bytes.slice(0, 3)),
    fromContainer(bytes.slice(3)),
  ];
  assert.equal(await messagesIn(journal), ["first", "on stderr", "sei gegrüß"]);
  assert.equal(await messagesIn(journal, { isReversed: true }), ["sei gegrüß", "on stderr", "first"]);
  assert.equal(await messagesIn(journal, { isReversed: true, lines: 1 }), ["sei gegrüß"]);
  assert.equal(
    (await linesIn(journal)).map(({ cursor }) => cursor),
    ["i=0", undefined, "i=4"],
    "a reader cannot resume between the parts of a line",
  );
});

test("a line that journald has split is joined", async () => {
  const part = { _SYSTEMD_UNIT: plain, _STREAM_ID: "1", MESSAGE: "a" };
  assert.equal(await messagesIn([{ ...part, _LINE_BREAK: "line-max" }, part, part]), ["aa", "a"]);
});

test("a line without an end is shown while the journal stays open", async () => {
  const journal = new PassThrough();
  journal.write(encode(partial("Migrating...")));

  const lines = logLinesIn(journal, filter);
  assert.is(JSON.parse((await lines.next()).value).message, "Migrating...");

  journal.end();
  assert.ok((await lines.next()).done);
});

test("an endless line comes in pieces, and an entry that is too large is reported", async () => {
  const pieces = await messagesIn(Array(200).fill(partial("x".repeat(8192))));
  assert.equal([pieces.length, pieces.join("").length], [4, 200 * 8192]);

  const huge = encode(fromContainer("x".repeat(5 << 20)));
  const chunks = Readable.from([huge.subarray(0, -10), huge.subarray(-10)]);
  assert.match((await logLinesIn(chunks, filter).next()).value, "too large");
});

test.run();
