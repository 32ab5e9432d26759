import { createHash, randomBytes, randomUUID } from "node:crypto";
import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buffer } from "node:stream/consumers";
import { suite } from "uvu";
import * as assert from "uvu/assert";
import { createClient } from "../../../src/api/client/client.ts";
import { upload } from "../../../src/features/artifacts/commands/upload.ts";
import { PIECE_BYTES } from "../../../src/features/artifacts/scripts/store.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { served } from "../../api/served.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { scratchStore } from "./local-store.ts";
import { sshStore } from "./ssh-store.ts";

const test = suite("artifact transfers");
const LIMIT_MS = 60_000;
const hashOf = (bytes) => createHash("sha256").update(bytes).digest("hex");

const codeOf = (promise) =>
  promise.then(
    () => "accepted",
    ({ code }) => code,
  );

const bytes = randomBytes(2 * PIECE_BYTES + 5);
const hash = hashOf(bytes);

const filesOn = ({ directory }, name = hash) =>
  existsSync(`${directory}/${name}`)
    ? readdirSync(`${directory}/${name}`).filter((file) => file !== ".lock")
    : [];

const expectStored = (machines, name = hash) => {
  for (const machine of machines) {
    assert.equal(filesOn(machine, name), [".file"]);
    assert.is(hashOf(readFileSync(`${machine.directory}/${name}/.file`)), name);
  }
};

const transfersOf = ({ verbs }) => verbs.filter((verb) => verb !== "list");

const untilIdle = (machines) =>
  waitUntil(LIMIT_MS, "no command runs", () => machines.every(({ sessions }) => sessions() === 0));

// m1 and m2 are members, and m3 needs no artifact.
test.before.each(async (context) => {
  const directory = mkdtempSync(join(tmpdir(), "flotilla-transfers-"));
  const names = ["m1", "m2", "m3"];
  const machines = await Promise.all(names.map((name) => sshStore(`${directory}/${name}`)));
  const cluster = await served(names);
  const { leader } = cluster;

  Object.assign(leader, {
    artifactStore: ({ id }) => machines[names.indexOf(id)].store,
    voters: () =>
      ["m1", "m2"].map((id) => ({ address: `${leader.view.state.machines.get(id).address}:7400` })),
  });

  const client = createClient({ endpoint: { kind: "unix", path: cluster.socket }, clock: systemClock });

  /** Uploads as flotillactl does. `intercept` gets each request and a function that sends it. */
  const send = ({
    content = bytes,
    stated = hashOf(content),
    intercept = (request, call) => call(request),
  } = {}) => {
    const path = `${directory}/${randomUUID()}`;
    writeFileSync(path, content);

    const call = (resource, request) => intercept(request, (sent) => client.call(resource, sent));
    return upload({ client: { call } }, { name: "app", hash: stated }, path, { id: "m1" });
  };

  Object.assign(context, { directory, machines, members: machines.slice(0, 2), cluster, send });
});

test.after.each(async ({ directory, machines, cluster }) => {
  await cluster.end();
  await untilIdle(machines).finally(() => {
    for (const machine of machines) machine.end();
    rmSync(directory, { recursive: true });
  });
});

/** The request as version 0.5.0 sends and understands it. */
const released = (request) => ({ ...request, query: { ...request.query, upload: undefined } });

test("an upload reaches the machines that need it with one command each", async ({
  machines,
  members,
  send,
}) => {
  await send();
  expectStored(members);
  assert.equal(machines.map(transfersOf), [["receive"], ["receive"], []]);

  await send({ content: Buffer.alloc(0) });
  expectStored(members, hashOf(""));

  await send();
  expectStored(members);
});

test("the machines on which a reserved unit may run get the upload too", async ({
  cluster,
  machines,
  send,
}) => {
  const unit = { name: "a.service", fleet: { metadata: [] } };
  cluster.leader.artifacts.uses.reserve(hash, [{ unit, artifact: { hash, name: "app" } }]);
  await send();

  assert.equal(
    machines.map((machine) => transfersOf(machine)[0]),
    ["receive", "receive", "receive"],
  );
});

test("so do those of a bundle to which the file belongs", async ({ cluster, machines, send }) => {
  const unit = { name: "a.service", fleet: { metadata: [] } };
  const artifact = { hash: hashOf("whole"), parts: [hash], name: "@image" };
  cluster.leader.artifacts.uses.reserve(artifact.hash, [{ unit, artifact }]);
  await send();
  expectStored(machines);
});

test("a copy is one stream from its source", async ({ machines: [from, , to], send }) => {
  await send();
  await to.store.receive(hash, bytes.length, from.store.read(hash, bytes.length));
  expectStored([to]);
  assert.is(hashOf(await buffer(to.store.read(hash, bytes.length))), hash);
  assert.equal([from, to].map(transfersOf), [
    ["receive", "send"],
    ["receive", "send"],
  ]);
  assert.is(await codeOf(buffer(to.store.read(hash, bytes.length + 1))), "artifact-failed");
  assert.is(await codeOf(buffer(to.store.read(hashOf("absent"), 0))), "artifact-failed");

  for await (const _ of to.store.read(hash, bytes.length)) break;
  await untilIdle([to]);
});

test("more transfers than sshd has sessions succeed", async ({ machines: [from, , to], members, send }) => {
  const times = (work) => Promise.all(Array.from({ length: 5 }, work));
  await times(() => send());
  expectStored(members);

  // Readers that have stopped must not keep other commands waiting.
  const readers = Array.from({ length: 5 }, () => from.store.read(hash, bytes.length));
  const firsts = await Promise.all(readers.map((reader) => reader.next()));
  await to.store.receive(hash, bytes.length, from.store.read(hash, bytes.length));
  expectStored([to]);

  for (const [index, reader] of readers.entries()) {
    assert.is(hashOf(Buffer.concat([firsts[index].value, await buffer(reader)])), hash);
  }
});

test("a wrong file is refused, and does not spoil a concurrent upload", async ({ members, send }) => {
  const wrong = { content: randomBytes(bytes.length), stated: hash };
  assert.is(await codeOf(send(wrong)), "artifact-checksum");
  assert.equal(
    members.flatMap((member) => filesOn(member)),
    [],
  );

  const intercept = async (request, call) => {
    if (request.query.offset === PIECE_BYTES) assert.is(await codeOf(send(wrong)), "artifact-checksum");
    return call(request);
  };

  await send({ intercept });
  expectStored(members);
});

test("a lack of space is reported before the whole file is sent", async ({ send }) => {
  const body = bytes.subarray(0, PIECE_BYTES);

  const intercept = async ({ path, query }, call) => {
    for (let offset = 0; offset < 20 * PIECE_BYTES; offset += PIECE_BYTES) {
      await call({ path, query: { ...query, size: 2 ** 50, offset }, body });
    }
  };

  assert.is(await codeOf(send({ intercept })), "artifact-no-space");
});

test("an upload outlives the loss of one machine, but not of all", async ({
  members: [first, second],
  send,
}) => {
  const losing = (machine) => (request, call) => {
    if (request.query.offset === PIECE_BYTES) machine.disconnect();
    return call(request);
  };

  await send({ intercept: losing(first) });
  expectStored([second]);

  const content = randomBytes(bytes.length);
  assert.is(await codeOf(send({ content, intercept: losing(second) })), "artifact-failed");
});

test("a repeated piece is written once", async ({ members, send }) => {
  await send({
    intercept: (request, call) => Promise.all([call(request), call(request)]).then(() => call(request)),
  });
  expectStored(members);
  assert.equal(members.map(transfersOf), [["receive"], ["receive"]]);
});

test("the machines discard the upload of a client that has gone", async ({ cluster, members, send }) => {
  const intercept = (request, call) => call(request).then(() => Promise.reject({ code: "interrupted" }));
  assert.is(await codeOf(send({ intercept })), "interrupted");

  await waitUntil(LIMIT_MS, "the file arrives", () =>
    members.every((member) => filesOn(member).length === 1),
  );

  await cluster.pass(71_000);
  await untilIdle(members);

  assert.equal(
    members.flatMap((member) => filesOn(member)),
    [],
  );
});

test("a stream succeeds although another transfer of the file overtakes it", async ({
  members: [member],
}) => {
  async function* slowly() {
    yield bytes.subarray(0, PIECE_BYTES);
    await waitUntil(LIMIT_MS, "the stream has begun", () => filesOn(member).length > 0);
    await scratchStore(member.directory).receive(hash, bytes.length, [bytes]);
    yield bytes.subarray(PIECE_BYTES);
  }

  await member.store.receive(hash, bytes.length, slowly());
  expectStored([member]);
});

test("what a power cut has left is removed before space is counted", async ({
  members: [{ directory, store }],
}) => {
  mkdirSync(`${directory}/${hash}`, { recursive: true });
  writeFileSync(`${directory}/${hash}/.part.1`, "left");
  assert.is(await codeOf(store.receive(hash, 2 ** 50, Array(20).fill(bytes))), "artifact-no-space");
  assert.equal(filesOn({ directory }), []);
});

test("an upload begins again under a new leader, and at last goes piece by piece", async ({
  cluster,
  members,
  send,
}) => {
  const ids = [];

  const intercept = (request, call) => {
    if (request.query.offset === 0) ids.push(typeof request.query.upload);
    if (request.query.offset === PIECE_BYTES) cluster.leader.uploads.end();
    return call(request);
  };

  await send({ intercept });
  await untilIdle(members);
  assert.equal(ids, ["string", "string", "string", "undefined"]);
  expectStored([members[0]]);
});

test("without an upload ID, each piece is stored by itself", async ({ members: [named], send }) => {
  await send({ intercept: (request, call) => call(released(request)) });
  expectStored([named]);
  assert.equal(transfersOf(named), ["write", "write", "write", "seal"]);
});

test.run();
