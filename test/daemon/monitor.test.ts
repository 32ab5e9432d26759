import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { diskProblems, noQuorum } from "../../src/api/contract/health.ts";
import { problem } from "../../src/api/contract/problem.ts";
import { parseClusterFile } from "../../src/bootstrap/cluster-file.ts";
import { memberFiles } from "../../src/bootstrap/member-files.ts";
import { configSchema } from "../../src/daemon/config.ts";
import { createDiskProbe } from "../../src/daemon/monitor/monitor.ts";
import { createProblemTracker, notificationOf } from "../../src/daemon/monitor/notifications.ts";
import { createOutbox, postWebhook } from "../../src/daemon/monitor/notifier.ts";
import { silentLog } from "../../src/util/log.ts";
import { parseToml } from "../../src/util/toml.ts";
import { leading } from "../core/leader/leading.ts";

const directory = mkdtempSync(join(tmpdir(), "flotilla-"));
const receiver = { status: 204, requests: [] };
const server = createServer(async (request, response) => {
  receiver.requests.push({ ...(await json(request)), authorization: request.headers.authorization });
  response.writeHead(receiver.status).end();
});
await once(server.listen(0, "127.0.0.1"), "listening");
const settings = {
  url: `http://127.0.0.1:${server.address().port}/secret`,
  headers: { Authorization: "Bearer x" },
};
test.before.each(() => void Object.assign(receiver, { status: 204, requests: [] }));
test.after(() => {
  server.close();
  rmSync(directory, { recursive: true });
});

const service = "[Service]\nExecStart=/bin/x\n";
const post = (batch) => postWebhook({ ...settings, label: "harbour" }, "m1", batch);
const outboxOf = ({ replica, clock }, sinceMs = 0) =>
  createOutbox({ state: replica.state, clock, log: silentLog, sinceMs, post });

test("a failover is retried with backoff, and a new leader sends it only if it was not delivered", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ "db.service": service });
  cluster.cutOff("m1");
  await cluster.pass(20_000);
  const [first, second, third] = [1, 2, 3].map(() => outboxOf(cluster));
  receiver.status = 503;
  for (let seconds = 0; seconds < 8; seconds++) {
    await first.flush(true);
    await second.flush(false);
    await cluster.pass(1_000);
  }
  assert.is(receiver.requests.length, 4);
  assert.is(first.report().webhookError, "the receiver responded with status 503");
  receiver.status = 200;
  second.skipTo(first.report().notifiedUpTo);
  await second.flush(true);
  third.skipTo(second.report().notifiedUpTo);
  for (const outbox of [second, third, outboxOf(cluster, cluster.clock.wall())]) await outbox.flush(true);
  assert.equal(receiver.requests.slice(4), [receiver.requests[0]]);
  assert.match(
    receiver.requests[4].text,
    /^\[harbour\] warning: failing over db.service from machine m1 to machine m2: its machine was lost/,
  );
  assert.is(receiver.requests[4].authorization, "Bearer x");
  cluster.leader.end();
});

test("a move after a failure is a failover, and a planned move is not", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ "a.service": service, "b.service": `${service}[X-Flotilla]\nOnFailure=move\n` });
  await cluster.requests.move("a.service", undefined, "key");
  cluster.machines[cluster.home("b.service")].become("b.service", "failed");
  await cluster.pass(20_000);
  await outboxOf(cluster).flush(true);
  assert.equal(
    receiver.requests[0].notifications.map(({ subject }) => subject),
    ["b.service"],
  );
  cluster.leader.end();
});

test("a restore counts as data loss unless it is known to be complete", () => {
  const kindOf = (kind, missingMs) => {
    const history = {
      events: [],
      machines: new Map(),
      stays: new Map([["db", [{ since: 1 }, { since: 2, missingMs }]]]),
    };
    return notificationOf(history, { kind, unit: "db", at: 3, message: "" }, { index: 1, place: 0 })?.kind;
  };
  assert.is(kindOf("data-restored", 0), undefined);
  for (const loss of [["data-restored", 900], ["data-restored"], ["data-stale"], ["data-left"]])
    assert.is(kindOf(...loss), "data-loss");
});

test("a problem fires once when it lasts, and is resolved only by a member that can know", () => {
  const track = createProblemTracker("m1");
  const at = (seconds, isLeader, ...problems) =>
    track(problems, isLeader, seconds * 1000, 0).map(({ kind, status }) => `${kind} ${status}`);
  const [backup, unplaced] = ["backup-failed", "unit-unplaced"].map((kind) =>
    problem(kind, "", { unit: "db" }),
  );
  assert.equal(at(0, true, backup, unplaced), ["backup-failed firing"]);
  assert.equal([...at(2, true), ...at(4, true, backup)], []);
  assert.equal(at(20, true), ["backup-failed resolved"]);
  assert.equal([...at(22, true, unplaced), ...at(40, true, unplaced)], ["unit-unplaced firing"]);
  assert.equal(at(42, false, noQuorum), []);
  assert.equal(at(46, false, noQuorum), ["no-quorum firing"]);
  assert.equal(at(70, false), ["no-quorum resolved"]);
});

test("[webhook] reaches the members in a file that only root reads, and a bad URL is refused", () => {
  const parse = (webhook) =>
    parseClusterFile(
      { name: "harbour", webhook, machine: [{ address: "192.0.2.1", member: true }] },
      "cluster.toml",
    );
  const file = parse(settings);
  const files = memberFiles(file.machines[0], file, {
    cluster: "C",
    credentials: {},
    clockPpm: 1,
    node: "node",
  });
  const { text, mode } = files.find(({ path }) => path.endsWith("flotillad.toml"));
  assert.equal(
    [configSchema.parse(parseToml(text)).webhook, mode],
    [{ ...settings, label: "harbour" }, 0o600],
  );
  assert.throws(() => parse({ url: "hooks" }), /webhook.url.*must be an http/);
});

test("a disk is slow after repeated or hanging syncs, but not after one stall", async () => {
  let [nowMs, syncMs] = [0, 800];
  const probe = createDiskProbe(directory, { now: () => nowMs }, async () => syncMs);
  const isSlow = () =>
    [...diskProblems("m1", probe.report())].some(({ kind }) => kind === "member-disk-slow");
  const results = [];
  for (syncMs of [800, 400, 400, 1, 1, 1]) results.push(await probe.measure().then(isSlow));
  assert.equal(results, [false, false, true, true, true, false]);
  syncMs = new Promise(() => {});
  void probe.measure();
  nowMs += 6_000;
  assert.ok(isSlow());
});

test("low space is a warning, and a disk that is full or cannot be written is critical", async () => {
  const [good, gone] = [directory, join(directory, "gone")].map((path) =>
    createDiskProbe(path, { now: () => 0 }),
  );
  await Promise.all([good.measure(), gone.measure()]);
  const disks = [...[1e9, 1e8, 1e6].map((freeBytes) => ({ ...good.report(), freeBytes })), gone.report()];
  assert.equal(
    disks.map((disk) => [...diskProblems("m1", disk)][0]?.severity),
    [undefined, "warning", "critical", "critical"],
  );
});

test.run();
