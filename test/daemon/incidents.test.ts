import { once } from "node:events";
import { createServer } from "node:http";
import { json } from "node:stream/consumers";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewHistory } from "../../src/api/routes/placement.ts";
import { fencedFile } from "../../src/core/lease/paths.ts";
import { standardLease } from "../../src/core/lease/tolerance.ts";
import { followLeadership } from "../../src/daemon/leadership.ts";
import { conclude } from "../../src/daemon/monitor/notifications.ts";
import { openNotifier, postWebhook } from "../../src/daemon/monitor/notifier.ts";
import { createQuorumLog } from "../../src/daemon/monitor/quorum.ts";
import { silentLog } from "../../src/util/log.ts";
import { leading } from "../core/leader/leading.ts";
import { fakeMachine } from "../core/leader/link.ts";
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

function diskOf(sinceMs = 0) {
  let content = JSON.stringify({ sinceMs, notifiedUpTo: "0.0" });

  const replace = async (_, next) => {
    content = next;
  };

  return { read: async () => content, replace };
}

/** A member that has just become the leader, and knows only the replicated state. */
async function notifierOf(cluster, disk = diskOf()) {
  const notifier = await openNotifier(webhook, disk, { ...cluster, log: silentLog, leading: () => cluster });

  const run = async (seconds) => {
    for (let passed = 0; passed < seconds; passed += 2) {
      for (const work of [notifier.check, notifier.checkQuorum, notifier.deliver]) await work();
      await cluster.pass(2_000);
    }
  };

  return { ...notifier, run };
}

for (const isLeaderStable of [true, false]) {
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
    assert.match(ended.message, /^shop was down for [\d.]+ s; it is running again on 192.0.2.50$/);
    assert.equal(ended.incident, { ...begun.incident, isOver: true });
    assert.is(receiver.requests[0].authorization, "Bearer x");
  });
}

/** The leader reconnects, and finds that the machine's lease expired some time ago. */
async function findFenced(cluster, agoS) {
  // A recent renewal keeps the leader from releasing the units.
  cluster.machines.m1.link.reading.receivedAtMs = cluster.clock.now();
  await cluster.pass(1_000);

  const back = cluster.cutOff("m1")();
  for (const name of back.started.keys()) back.active.set(name, "inactive");
  back.files.set(fencedFile, `1\n${100_000 - agoS * 100}\n`);
  Object.assign(back.link.reading, { machineCs: 100_000, receivedAtMs: cluster.clock.now() });
  await (await notifierOf(cluster)).run(30);

  const [{ outages = [] }] = viewHistory(cluster.replica.state, unit);
  return outages.map(({ downMs }) => Math.floor(downMs / 10_000) * 10);
}

test("a fence is reported as an outage from the end of the lease", async () => {
  const cluster = await leading("m1");
  const exclusive = "[X-Flotilla]\nExclusive=yes\n";
  await cluster.start({
    [unit]: service + exclusive,
    "srv.mount": `[Mount]\nWhat=/dev/sdb\nWhere=/srv\n${exclusive}`,
  });

  await cluster.pass(200_000);
  assert.equal(await findFenced(cluster, 122), [120]);
  assert.equal(kinds(/srv/), [], "only services have outages");
  assert.equal(kinds(/db/), ["failover occurred", "recovered resolved"]);
  assert.match(received(/db/)[1].message, /^db.service was down for 2 ?min/);
  assert.equal(await findFenced(cluster, 150), [120, 0], "the same fence does not count twice");
});

test("a member logs a loss of quorum and its end, but no election", () => {
  let [nowMs, leader] = [0, undefined];
  const lines = [];
  const status = () => ({ leader, voters: ["a.1", "b.2", "c.3"] });

  const check = createQuorumLog({ id: "a.1", status }, { now: () => nowMs }, (_, message) =>
    lines.push(message),
  );

  for (leader of ["b.2", undefined, "c.3", ...new Array(10), "b.2", "b.2"]) {
    nowMs += 2_000;
    check();
  }

  assert.match(
    lines.join("\n"),
    /^no quorum.* 2 of the members a, b, c.*\nquorum is restored: the leader is b$/,
  );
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

  for (const ms of [received(/db/)[1].downtimeMs, recovered().downMs]) {
    assert.ok(ms > 75_000 && ms < 95_000, `${ms}`);
  }
});

test("a downtime whose beginning no leader saw is reported as a lower bound", async () => {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start({ [unit]: service });

  const { run } = await notifierOf(cluster);
  cluster.cutOff(cluster.home(unit));
  await run(14);

  // As after a rescue.
  cluster.replica.state.events.find(({ kind }) => kind === "recovered").isLowerBound = true;
  await run(40);
  cluster.cutOff(cluster.home(unit));
  await run(60);

  const [first, second] = received(/db/).filter(({ kind }) => kind === "recovered");
  assert.match(first.message, /^db.service was down for at least \d/);
  assert.match(second.message, /^db.service was down for \d/);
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

test("a replica set was not down if only a standby has restarted", () => {
  const name = "db@.service";
  const units = ["primary", "standby"].map((role) => ({
    name: role,
    replicaOf: name,
    replication: { role },
  }));

  const endOf = (subjects, failedOverAt = -1) => {
    const events = subjects.map((subject) => ({ kind: "failover", subject }));
    const incident = { name, since: 0, firing: [], events, held: [], healthyAt: 1_000 };
    return conclude(incident, { key: name, wallMs: 2_000, isOutage: true, units, failedOverAt })[0].message;
  };

  assert.match(endOf(["standby"]), "had replicas down");
  assert.match(endOf(["standby", "primary"]), "was down");
  assert.match(endOf(["standby"], 500), "was down", "after a failover and a switchover back");
});

test("a loss is also reported if the service never recovers", async () => {
  const db = await database({ ...standby, options: "HealthCheck=tcp:80\nHealthStartPeriod=1h" });
  const { run } = await notifierOf(db);

  for (const id of ["m2", "m3"]) {
    db.machines[id].link.checkHealth = async () => ({ kind: "bad", reason: "refused" });
  }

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

test("a delivery is retried with backoff, and by a new leader only if it failed", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [unit]: service });
  cluster.cutOff("m1");
  await cluster.pass(20_000);
  await (await notifierOf(cluster, diskOf(cluster.clock.wall()))).run(2);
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
  assert.is(cluster.replica.state.incidents.size, 1);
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

for (const [seconds, expected] of [
  [14, ["data-loss resolved", "recovered resolved"]],
  [40, ["data-loss occurred", "data-loss resolved"]],
]) {
  test(`a loss is withdrawn if the data prove equal after ${seconds} s`, async () => {
    const db = await database(standby);
    const { run } = await notifierOf(db);
    db.cutOff("m1");
    await run(seconds);

    const [{ stay }] = db.state.newestData.get(unit).lostWrites;
    await db.leader.propose({
      kind: "lost-writes-compared",
      unit,
      stay,
      outcome: { files: 0, lastWriteAt: 0 },
    });

    await run(20);
    assert.equal(kinds(/db/), ["failover occurred", ...expected]);
    assert.is(new Set(received(/db/).map(({ incident }) => incident.id)).size, 1);
    assert.ok(received(/db/).at(-1).incident.isOver);
  });
}

for (const [seconds, isRecovering, count] of [
  [14, true, 1],
  [40, true, 2],
  [40, false, 1],
]) {
  test(`a loss that is confirmed after ${seconds} s is the last word (recovery: ${isRecovering})`, async () => {
    const db = await database({ ...standby, options: "HealthCheck=tcp:80\nHealthStartPeriod=1h" });
    const { run } = await notifierOf(db);

    for (const id of isRecovering ? [] : ["m2", "m3"]) {
      db.machines[id].link.checkHealth = async () => ({ kind: "bad", reason: "refused" });
    }

    db.cutOff("m1");
    await run(seconds);

    const [{ stay }] = db.state.newestData.get(unit).lostWrites;
    const outcome = { files: 3, lastWriteAt: 0 };
    await db.leader.propose({ kind: "lost-writes-compared", unit, stay, outcome });
    await run(isRecovering ? 20 : 110);
    assert.equal(kinds(/db/), ["failover occurred", ...Array(count).fill("data-loss occurred")]);

    const { message, incident } = received(/db/).at(-1);
    assert.match(message, "lost changes to 3 files");
    assert.equal(incident, { ...received(/db/)[0].incident, isOver: isRecovering });
  });
}

test("an open incident does not hide a failover", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [unit]: `${service}Restart=always\n` });

  const { run } = await notifierOf(cluster);
  cluster.machines.m1.become(unit, "auto-restart");
  await run(20);
  cluster.cutOff("m1");
  await run(40);
  assert.equal(kinds(/db/), ["unit-restarting firing", "failover occurred", "unit-restarting resolved"]);
});

test("the chat text does not repeat a line, unless another comes between", async () => {
  const batch = ["firing", "resolved", "resolved", "firing"].map((status) => ({
    status,
    severity: "warning",
    message: "x",
  }));

  await postWebhook(webhook, "here", batch);
  const [{ text, notifications }] = receiver.requests;
  assert.is(text, "[harbour] warning: x\n[harbour] resolved: x\n[harbour] warning: x");
  assert.equal(notifications, batch);
});

test("a service's answer stays text in a chat", async () => {
  const message = "web@1.service: <!channel> @everyone [a](b) \x1b[31mred\nline";
  await postWebhook(webhook, "here", [{ status: "firing", severity: "warning", message }]);

  assert.is(
    receiver.requests[0].text,
    "[harbour] warning: web@1.service: &lt;!channel> @\u200beveryone [a]\u200b(b) red line",
  );
});

test("the leader tells the webhook of another member's failed calls, but not of its own", async () => {
  const cluster = await leading("m1");
  const reports = new Map([["here", { webhookError: "status 503" }]]);
  await (await notifierOf({ ...cluster, reports })).run(20);
  assert.equal(kinds(), []);

  await (await notifierOf({ ...cluster, reports, consensus: { ...cluster.consensus, id: "other" } })).run(20);
  assert.equal(kinds(), ["webhook-failing firing"]);
});

const beginnings = () => [...new Set(received().map(({ incident }) => Date.parse(incident.since)))];

test("an incident begins when the machine falls silent, not when it becomes suspect", async () => {
  const cluster = await leading("m1", "m2");
  cluster.replica.state.lease = standardLease;
  await cluster.start(shop);

  const { run } = await notifierOf(cluster);
  let silentMs: number | undefined;
  cluster.machines.m1.link.renew = () => {
    silentMs ??= cluster.clock.wall();
    return new Promise(() => {});
  };

  delete cluster.machines.m1;
  await run(60);
  assert.equal(kinds().sort(), ["failover occurred", "machine-unavailable firing", "recovered resolved"]);
  assert.equal(beginnings(), [silentMs]);
});

/** The leader ends now. Its successor is elected 30 s later, and reaches only these machines. */
async function succeed(cluster, machines, { currentAtMs, lastRunAt }) {
  cluster.leader.end();
  await cluster.pass(30_000);

  const listeners = [];
  const consensus = {
    ...cluster.consensus,
    currentAtMs: () => currentAtMs,
    ledAtMs: () => currentAtMs,
    onRole: (one) => listeners.push(one),
  };

  const connect = async ({ id }, { onRegistered }) => {
    const { link } = machines[id] ?? (await new Promise(() => {}));
    await onRegistered(link.registration);
    return link;
  };

  const options = { ...cluster.options, consensus, connect, lastRunAt };
  const leadership = followLeadership(options, undefined, assert.unreachable);
  for (const listener of listeners) listener(consensus.status());
  await cluster.pass(100);

  return notifierOf({ ...cluster, ...leadership.leading() });
}

test("the outage of the leader's machine begins before the election", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start(shop);

  const lostMs = cluster.clock.now();
  await (await succeed(cluster, { m2: fakeMachine("m2") }, { currentAtMs: lostMs })).run(40);
  assert.equal(beginnings(), [lostMs]);

  const { at, downMs } = cluster.replica.state.events.find(({ kind }) => kind === "recovered");
  assert.is(at - downMs, lostMs);
});

test("a leader that was itself away does not underestimate the lost writes", async () => {
  const db = await database(standby);
  const currentAtMs = db.clock.now();
  await db.pass(600_000);

  const servedAt = db.clock.wall();
  await (await succeed(db, { m2: fakeMachine("m2"), m3: fakeMachine("m3") }, { currentAtMs })).run(40);
  assert.is(db.home(unit), undefined, "the loss exceeds the limit");
  assert.ok(db.state.newestData.get(unit).departure.at >= servedAt);
});

test("after a power cut of all machines, a service restarts, and was down since the cut", async () => {
  const cluster = await leading("m1");
  await cluster.start(shop);

  const lastRunAt = cluster.clock.wall();
  await (await succeed(cluster, { m1: fakeMachine("m1", "next-boot") }, { lastRunAt })).run(30);
  assert.equal(beginnings(), [lastRunAt]);
  assert.is(received()[0].message, "restarting shop.service on machine m1: its machine was rebooted");
});

test("an interruption that the machine has survived is not the beginning of its next outage", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start(shop);
  cluster.cutOff("m1")();
  await cluster.pass(30_000);

  const lostMs = cluster.clock.wall();
  cluster.cutOff("m1");
  await (await notifierOf(cluster)).run(30);
  assert.equal(beginnings(), [lostMs]);
});

test("the end of a failover names the machine on which the service runs, and each attempt", async () => {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start({ [unit]: service });
  cluster.machines.m2.results.set(`start ${unit}`, "dependency");
  cluster.cutOff("m1");
  await (await notifierOf(cluster)).run(60);

  const [, { message, details }] = received(/db/);
  assert.match(message, /it is running again on 192.0.2.51$/);
  assert.equal(
    details.map((one) => /to machine (\w+)/.exec(one.message)[1]),
    ["m2", "m3"],
  );
});

/** Lets the service on m1 crash after each of these runs, in seconds. */
async function crashAfter(runs) {
  const cluster = await leading("m1");
  await cluster.start({ [unit]: `${service}Restart=always\n` });

  const { run } = await notifierOf(cluster);
  for (const seconds of runs) {
    await run(seconds);
    cluster.machines.m1.become(unit, "auto-restart");
    await run(2);
    cluster.machines.m1.become(unit, "active", undefined, { sinceUs: cluster.clock.wall() * 1000 });
  }

  await run(200);
}

test("one crash, four minutes after a series of them, is no crash loop", async () => {
  await crashAfter([0, 2, 2, 2, 2, 240]);
  assert.equal(kinds(), ["unit-restarting firing", "unit-restarting resolved"]);
  assert.ok(received()[1].downtimeMs < 30_000);
});

test("the downtime of a crash loop ends when its steady run begins", async () => {
  await crashAfter([0, 30, 30, 30, 30, 30, 30]);
  assert.equal(kinds(), ["unit-unhealthy firing", "unit-unhealthy resolved"]);
  assert.ok(received()[1].downtimeMs < 40_000, received()[1].message);
});

/** A member that does not lead, and has just started with this disk. */
function followerOf(cluster, disk, leader) {
  const status = () => ({ ...cluster.consensus.status(), leader });
  return notifierOf(
    { ...cluster, consensus: { ...cluster.consensus, status, currentAtMs: () => 100 } },
    disk,
  );
}

test("a member reports itself as cut off, since it last heard the leader, even if its disk is full", async () => {
  const disk = { ...diskOf(), replace: () => Promise.reject(new Error("no space left")) };
  await (await followerOf(await leading("m1"), disk)).run(30);
  assert.match(received()[0].message, /^member here is cut off/);
  assert.equal(beginnings(), [100]);
});

test("a member resolves its alert after a reboot, but not before it has a leader", async () => {
  const [cluster, disk] = [await leading("m1"), diskOf()];
  for (const leader of [undefined, undefined, "other"]) {
    assert.not.ok(kinds().includes("no-quorum resolved"));
    await (await followerOf(cluster, disk, leader)).run(30);
  }

  const [{ id }] = received();
  assert.equal([...new Set(received().map((one) => one.id))], [id, `${id}/resolved`]);
});

test.run();
