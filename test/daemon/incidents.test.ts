import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { standardLease } from "../../src/core/lease/tolerance.ts";
import { openNotifier } from "../../src/daemon/monitor/notifier.ts";
import { silentLog } from "../../src/util/log.ts";
import { leading } from "../core/leader/leading.ts";
import { database, saver, unit } from "../features/datasets/decisions/database.ts";

const receiver = { status: 204, requests: [] };
const server = createServer(async (request, response) => {
  receiver.requests.push({ ...(await json(request)), authorization: request.headers.authorization });
  response.writeHead(receiver.status).end();
});
await once(server.listen(0, "127.0.0.1"), "listening");
const webhook = {
  url: `http://127.0.0.1:${server.address().port}/`,
  headers: { Authorization: "Bearer x" },
  label: "harbour",
};
test.before.each(() => void Object.assign(receiver, { status: 204, requests: [] }));
test.after(() => void server.close());

const service = "[Service]\nExecStart=/bin/x\n";
const part = `${service}[Unit]\nX-ComposeProject=shop\n`;
const container = (name) => `${part}X-ComposeService=${name}\nRequires=shop.service\n`;
const shop = {
  "shop.service": part,
  "shop-db.service": container("db"),
  "shop-web.service": container("web"),
};
const standby = { environment: "BACKUP_COPY= BACKUP_STOPPED=no" };

const received = (subject = /./) =>
  receiver.requests.flatMap(({ notifications }) => notifications).filter((one) => subject.test(one.subject));
const kinds = (subject) => received(subject).map(({ kind, status }) => `${kind} ${status}`);

/** A member that has just become the leader, and knows only the replicated state. */
async function notifierOf(cluster, sinceMs = 0) {
  const disk = { read: async () => JSON.stringify({ sinceMs, notifiedUpTo: "0.0" }) };
  const notifier = await openNotifier(webhook, disk, { ...cluster, log: silentLog, leading: () => cluster });
  const run = async (seconds) => {
    for (let passed = 0; passed < seconds; passed += 2) {
      for (const work of [notifier.check, notifier.checkQuorum, notifier.deliver]) await work();
      await cluster.pass(2_000);
    }
  };
  return { ...notifier, run };
}

for (const isLeaderStable of [true, false])
  test(`a project's failover is one notification, and its end another (stable leader: ${isLeaderStable})`, async () => {
    const cluster = await leading("m1", "m2");
    await cluster.start(shop);
    const first = await notifierOf(cluster);
    cluster.cutOff("m1");
    for (let turn = 0; turn < 30; turn++) await (isLeaderStable ? first : await notifierOf(cluster)).run(2);
    assert.equal(kinds(/shop/), ["failover occurred", "recovered resolved"]);
    const [begun, ended] = received(/shop/);
    assert.match(
      begun.message,
      /^failing over shop.service from machine m1 to machine m2: its machine was lost/,
    );
    assert.is(begun.details.length, 3);
    assert.match(ended.message, /^shop was down for [\d.]+ s; it is running again$/);
    assert.equal(ended.incident, { ...begun.incident, isOver: true });
    assert.is(receiver.requests[0].authorization, "Bearer x");
  });

test("an outage ends when the service passes its check, not when it is placed", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [unit]: `${service}[X-Flotilla]\nHealthCheck=tcp:80\nHealthStartPeriod=5min\n` });
  const { run } = await notifierOf(cluster);
  const recovered = () => cluster.replica.state.events.find(({ kind }) => kind === "recovered");
  cluster.machines.m2.link.checkHealth = async () => ({ kind: "bad", reason: "refused" });
  cluster.cutOff("m1");
  await run(80);
  assert.equal([kinds(/db/), recovered()], [["failover occurred"], undefined]);
  cluster.machines.m2.link.checkHealth = async () => ({ kind: "good" });
  await run(40);
  for (const ms of [received(/db/)[1].downtimeMs, recovered().downMs])
    assert.ok(ms > 75_000 && ms < 95_000, `${ms}`);
});

test("the end of a failover begins with the downtime and the lost writes", async () => {
  const db = await database(standby);
  const { run } = await notifierOf(db);
  db.cutOff("m1");
  await run(60);
  assert.equal(kinds(/db/), ["failover occurred", "data-loss occurred"]);
  assert.match(
    received(/db/)[1].message,
    /^db.service was down for [\d.]+ s and may have lost up to \d+ s of writes; .* cp --from \S+:\/var\/lib\/db db:\//,
  );
  assert.equal(kinds(/^(?!db)/), ["machine-unavailable firing"]);
});

test("a loss is also reported if the service never recovers", async () => {
  const db = await database({ ...standby, options: "HealthCheck=tcp:80\nHealthStartPeriod=1h" });
  const { run } = await notifierOf(db);
  for (const id of ["m2", "m3"])
    db.machines[id].link.checkHealth = async () => ({ kind: "bad", reason: "refused" });
  db.cutOff("m1");
  await run(150);
  assert.equal(kinds(/db/), ["failover occurred", "data-loss occurred"]);
  assert.not.ok(received(/db/)[1].incident.isOver);
});

test("a new leader neither repeats a problem nor forgets to resolve it", async () => {
  const cluster = await leading("m1");
  await cluster.start(shop);
  for (const state of ["failed", "failed", "active"]) {
    for (const name of ["shop-db.service", "shop-web.service"]) cluster.machines.m1.become(name, state);
    await (await notifierOf(cluster)).run(30);
  }
  assert.equal(kinds(), ["unit-failed firing", "unit-failed resolved"]);
  assert.is(received()[0].subject, received()[1].subject);
});

test("a warning about one replica does not hide the failure of all", async () => {
  const cluster = await leading("m1", "m2");
  const replica = `${service}[X-Fleet]\nConflicts=web@*.service\n`;
  await cluster.start({ "web@1.service": replica, "web@2.service": replica });
  const { run } = await notifierOf(cluster);
  for (const name of ["web@1.service", "web@2.service"]) {
    cluster.machines[cluster.home(name)].become(name, "failed");
    await run(30);
  }
  assert.equal(
    received().map(({ severity }) => severity),
    ["warning", "critical"],
  );
});

test("a move is silent although its first copy is slow, and so is a stopped service", async () => {
  const db = await database(standby);
  const { run } = await notifierOf(db);
  const target = db.state.newestData.get(unit).copy.machine;
  assert.is(await db.move(target), "ok");
  db.machines[target].become(saver, "activating");
  await run(300);
  await db.save();
  await db.outcome(db.requests.desire([unit], "loaded", db.key()));
  await run(300);
  assert.equal(kinds(), []);
});

test("replication that keeps failing after planned work is one incident", async () => {
  const db = await database(standby);
  const { run } = await notifierOf(db);
  db.backups.succeed = () => false;
  await db.save();
  await run(200);
  assert.equal(kinds(), ["backup-failed firing"]);
});

test("a move after a failure is a failover, and a planned move is not", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ "a.service": service, "b.service": `${service}[X-Flotilla]\nOnFailure=move\n` });
  await cluster.requests.move("a.service", undefined, "key");
  cluster.machines[cluster.home("b.service")].become("b.service", "failed");
  await cluster.pass(20_000);
  await (await notifierOf(cluster)).run(2);
  assert.equal(
    received().map(({ subject }) => subject),
    ["b.service"],
  );
});

for (const format of [12, 13])
  test(`a delivery is retried with backoff, and by a new leader only if it failed (format ${format})`, async () => {
    const cluster = await leading("m1", "m2");
    cluster.replica.state.format = format;
    await cluster.start({ [unit]: service });
    cluster.cutOff("m1");
    await cluster.pass(20_000);
    await (await notifierOf(cluster, cluster.clock.wall())).run(2);
    assert.equal(kinds(), [], "the event is older than the webhook");
    const [first, second, third] = await Promise.all([1, 2, 3].map(() => notifierOf(cluster)));
    receiver.status = 503;
    await first.run(8);
    assert.is(receiver.requests.length, 3);
    assert.is(first.report().webhookError, "the receiver responded with status 503");
    receiver.status = 200;
    second.skipTo(first.report().notifiedUpTo);
    await second.run(4);
    third.skipTo(second.report().notifiedUpTo);
    await third.run(2);
    assert.equal(receiver.requests.slice(3), [receiver.requests[0]]);
    assert.match(receiver.requests[0].text, /^\[harbour\] warning: failing over db.service/);
    assert.is(cluster.replica.state.incidents.size, format === 13 ? 1 : 0);
  });

test("a member reports the loss of quorum, but not an election or its own start", async () => {
  const cluster = await leading("m1");
  let leader: string | undefined;
  const status = () => ({ ...cluster.consensus.status(), leader });
  const { run } = await notifierOf({ ...cluster, consensus: { ...cluster.consensus, status } });
  for (const seconds of [10, 2, 6]) {
    assert.equal(kinds(), []);
    leader = undefined;
    await run(seconds);
    leader = "here";
    await run(20);
  }
  assert.equal(kinds(), ["no-quorum firing", "no-quorum resolved"]);
});

test("a loss of quorum that the lease rides out is not notified", async () => {
  const cluster = await leading("m1");
  cluster.replica.state.lease = standardLease;
  let leader: string | undefined = "here";
  const status = () => ({ ...cluster.consensus.status(), leader });
  const { run } = await notifierOf({ ...cluster, consensus: { ...cluster.consensus, status } });
  await run(2);
  leader = undefined;
  await run(8);
  assert.equal(kinds(), []);
  await run(6);
  assert.equal(kinds(), ["no-quorum firing"]);
});

test("a service that passes its health check is healthy again", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ "web.service": `${service}[X-Flotilla]\nHealthCheck=tcp:80\n` });
  const notifier = await notifierOf(cluster);
  cluster.cutOff("m1");
  await notifier.run(60);
  assert.match(received(/web/).at(-1).message, "it is healthy again");
});

test.run();
