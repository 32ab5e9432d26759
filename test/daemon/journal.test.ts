import "../features.ts";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { text } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { emptyState } from "../../src/core/cluster/state.ts";
import { defaultLease } from "../../src/core/lease/bound.ts";
import { logEvents } from "../../src/daemon/log-events.ts";
import { missing, testUnless } from "../needs.ts";

const directory = mkdtempSync(`${tmpdir()}/flotilla-journal-`);
test.after(() => rmSync(directory, { recursive: true }));

/** Runs `code` with a log whose logger(1) is the given script, and returns stderr. */
function logged(logger: string, code: string, socket = `${directory}/absent`): string {
  writeFileSync(`${directory}/logger`, `#!/bin/sh\n${logger}\n`, { mode: 0o755 });
  const daemon = new URL("../../src/daemon/", import.meta.url);
  const program = `import { logTo, openLoggerWriter } from "${daemon}journal.ts";
    const log = logTo(openLoggerWriter("${socket}")); ${code}`;

  const env = { ...process.env, PATH: `${directory}:${process.env["PATH"]}` };
  const { status, stderr } = spawnSync(process.execPath, ["--input-type=module", "-e", program], {
    env,
    encoding: "utf8",
  });
  assert.is(status, 0, stderr);
  return stderr;
}

test("fields reach logger unchanged, and a value cannot add a field", () => {
  const fields = JSON.stringify({ unit: "mnt-a\\x2db.mount", reason: "a\nB=1\x1fC=2" });
  assert.is(logged(`cat >${directory}/record`, `log("warning", "failed", ${fields})`), "");
  assert.equal(
    readFileSync(`${directory}/record`, "utf8")
      .split("\n")
      .filter((line) => !/_PID=|^$/.test(line)),
    [
      "SYSLOG_IDENTIFIER=flotillad",
      "FLOTILLA_UNIT=mnt-a\\x2db.mount",
      "FLOTILLA_REASON=a | B=1?C=2",
      "MESSAGE=failed [unit=mnt-a\\x2db.mount reason=a | B=1?C=2]",
      "PRIORITY=4",
    ],
  );
});

test("no message is lost when logger fails and the member exits with a backlog", () => {
  const stderr = logged(
    "kill $PPID; exit 1",
    `for (let i = 0; i < 400; i++) log("info", String(i)); process.exit()`,
  );
  assert.equal(stderr.trim().split("\n").sort(), Array.from({ length: 400 }, (_, i) => `<6>${i}`).sort());
});

testUnless(missing("perl"))("with Perl, records reach the socket without a process for each", async () => {
  const socket = `${directory}/socket`;
  const server = `$| = 1; alarm 60; socket(S, AF_UNIX, SOCK_DGRAM, 0); bind(S, pack_sockaddr_un($ARGV[0])) or die; print "ready";
    for (1, 2) { recv(S, $record, 65536, 0); print $record }`;

  const { stdout } = spawn("perl", ["-MSocket", "-e", server, socket]);
  await once(stdout, "data");

  const received = text(stdout);

  // No datagram is as long as the second record.
  const code = `log("info", "né", { unit: "a.service" }); log("info", "x".repeat(500_000)); log("error", "last")`;
  assert.is(logged("echo logger ran", code, socket), `<6>${"x".repeat(500_000)}\n`);
  assert.equal(
    (await received).split("\n").filter((line) => /^(MESSAGE|PRIORITY|FLOTILLA)/.test(line)),
    ["FLOTILLA_UNIT=a.service", "MESSAGE=né [unit=a.service]", "PRIORITY=6", "MESSAGE=last", "PRIORITY=3"],
  );
});

test("the events of a large entry are logged in order, over several turns of the event loop", async () => {
  const state = emptyState(defaultLease);
  const messages: string[] = [];
  let applied = () => {};

  logEvents(
    { state, onChange: (listener) => (applied = () => listener("all")) },
    (_severity, message) => messages.push(message),
    0,
  );

  for (const index of [1, 2]) {
    for (let n = 0; n < 40; n++) {
      state.events.push({ index, at: 0, kind: "placed", message: `${index}.${n}` });
    }

    applied();
  }

  assert.is(messages.length, 25);
  for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);

  assert.equal(
    messages,
    state.events.map(({ message }) => message),
  );
});

test("each event is logged once, and replayed events are not", () => {
  const state = emptyState(defaultLease);
  const units: unknown[] = [];
  let applied = () => {};

  logEvents(
    { state, onChange: (listener) => (applied = () => listener("all")) },
    (_severity, _message, fields) => units.push(fields?.["unit"]),
    100,
  );

  for (const [index, at, names] of [
    [1, 99, "a"],
    [2, 100, "bc"],
    [3, 101, ""],
    [4, 102, "d"],
  ] as const) {
    for (const unit of names) state.events.push({ index, at, unit, kind: "placed", message: "" });
    applied();
  }

  assert.equal(units, ["b", "c", "d"]);
});

test.run();
