import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { openPostgresql, queryPostgresql } from "../../tools/demo/postgresql.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import { openReplicaScene } from "../fixtures/replica-scene.ts";
import { signalReceiver, sqlOn, untilInSync } from "../fixtures/replica-set.ts";

// What an administrator does to a replica set. FLOTILLA_RIG_RELEASES=trixie runs it on PostgreSQL 17.

const { scene, programs, ledger, start } = await openReplicaScene(
  import.meta.url,
  "[lease]\nttl_ms = 8000\n",
);

const { rig, expect } = scene;
const DATA = "/srv/local/db-data";

const sh = (host, script) => host.exec("sh", "-ec", `cd /; ${script}`);

const problems = async () =>
  (await scene.client().call("GET /v1/ready", { query: { look: false } })).problems;

const untilProblem = (kind, pattern) =>
  waitUntil(30_000, `${kind} matches ${pattern}`, async () =>
    (await problems()).some((problem) => problem.kind === kind && pattern.test(problem.detail)),
  );

const untilReplaced = (host) =>
  waitUntil(45_000, "another machine commits", async () => (await ledger.untilWriting()) !== host);

const hasDataAside = async (host) => (await sh(host, "ls /srv/local")).includes("db-data.before-");

async function session(host, statement) {
  const socket = await openPostgresql(host.address, "postgres");
  socket.on("error", () => socket.destroy());
  await queryPostgresql(socket, statement);

  // The session stays open while it is idle.
  socket.setTimeout(0);
  return socket;
}

/** Ends a test: all instances are in sync again, and no commit is missing. */
async function expectRecovery() {
  await untilInSync(scene);
  const { lost, twoWriters } = await ledger.audit();
  assert.equal({ lost, twoWriters }, { lost: 0, twoWriters: 0 });
  await waitUntil(30_000, "ready succeeds", async () => (await scene.ctl(["ready"])).code === 0);
}

test.before(() => start("arguments=-c max_standby_streaming_delay=-1"));
test.after(() => ledger.stop());

test("a standby that was promoted by hand wins no election, and its data are kept", async () => {
  const { primary, standbys } = await untilInSync(scene);
  const { host } = standbys[0];
  await ledger.untilWriting();

  const ahead = ["SET synchronous_commit = local", "CREATE TABLE stray AS SELECT generate_series(1, 200000)"];
  await sqlOn(host, "SELECT pg_promote()", ...ahead);
  await primary.host.vanish();
  await untilProblem("primary-missing", /waiting for/);
  await primary.host.boot();
  await expectRecovery();
  assert.is(await sqlOn(await ledger.untilWriting(), "SELECT to_regclass('stray')"), "");
  assert.ok(await hasDataAside(host));
});

test("the standbys' role and the cluster's settings are repaired", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await sqlOn(
    primary.host,
    "ALTER ROLE flotilla_replication NOLOGIN PASSWORD 'other'",
    "ALTER SYSTEM SET synchronous_standby_names = ''",
    "SELECT pg_reload_conf()",
  );

  const delay = "ALTER SYSTEM SET recovery_min_apply_delay = '1h'";
  await sqlOn(standbys[0].host, "ALTER SYSTEM SET primary_conninfo = ''", delay, "SELECT pg_reload_conf()");

  const isRepaired = `SELECT rolcanlogin AND current_setting('synchronous_standby_names') <> '' AND
    (SELECT count(*) FROM pg_stat_replication) = 2 FROM pg_roles WHERE rolname = 'flotilla_replication'`;

  await sleep(500);
  await waitUntil(30_000, "the repair", async () => (await sqlOn(primary.host, isRepaired)) === "t");
  assert.is(await sqlOn(standbys[0].host, "SHOW recovery_min_apply_delay"), "0");

  await untilInSync(scene);
  await expect("switchover", "db");
  await expectRecovery();
});

test("paused replay and asynchronous commits are reported, and fail ready", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await sqlOn(primary.host, "CREATE ROLE logger", "ALTER ROLE logger SET synchronous_commit = off");
  await sqlOn(standbys[0].host, "SELECT pg_wal_replay_pause()");
  await untilProblem("replication-at-risk", /replay is paused/);
  await untilProblem("replication-at-risk", /synchronous_commit=off is set for role logger/);
  assert.is((await scene.ctl(["ready"])).code, 1);

  await sqlOn(primary.host, "DROP ROLE logger");
  await sqlOn(standbys[0].host, "SELECT pg_wal_replay_resume()");
  await expectRecovery();
});

test("a limit is raised on one instance, and lowered again", async () => {
  const [{ unit, host }] = (await untilInSync(scene)).standbys;
  await sqlOn(host, "ALTER SYSTEM SET max_connections = 200");
  await expect("restart", unit);
  await expect("switchover", unit);

  for (const machine of rig.machines) {
    await waitUntil(
      30_000,
      `${machine.name} has the limit`,
      async () => (await sqlOn(machine, "SHOW max_connections").catch(() => "")) === "200",
    );
  }

  await expectRecovery();
  await start("arguments=-c max_standby_streaming_delay=-1 -c max_connections=20");
  assert.is(await sqlOn(await ledger.untilWriting(), "SHOW max_connections"), "20");
  await expectRecovery();
});

test("a full pool causes no failover", async () => {
  const { primary } = await untilInSync(scene);
  const sockets = [];
  try {
    for (const untilMs = Date.now() + 18_000; Date.now() < untilMs;) {
      await session(primary.host, "SELECT 1").then(
        (socket) => sockets.push(socket),
        () => sleep(20),
      );
    }

    assert.is((await untilInSync(scene)).primary.unit, primary.unit);
    assert.is(await queryPostgresql(sockets[0], "SELECT pg_is_in_recovery()"), "f");
  } finally {
    for (const socket of sockets) socket.destroy();
  }

  await expectRecovery();
});

test("a query that blocks replay shows in the lag, and does not hold up a failover", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await sqlOn(primary.host, "SET synchronous_commit = remote_apply", "CREATE TABLE report (id int)");
  await sleep(500);

  const read = "BEGIN; SELECT count(*) FROM report";
  const sockets = await Promise.all(standbys.map(({ host }) => session(host, read)));

  await sqlOn(
    primary.host,
    "ALTER TABLE report ADD x int",
    "INSERT INTO report SELECT generate_series(1, 50000)",
  );

  await untilProblem("replication-at-risk", /replay waits for a query/);
  await waitUntil(10_000, "the lag includes replay", async () => {
    const { units } = await scene.client().units({ names: [standbys[0].unit] });
    return units[0].replication.lagBytes > 1_000_000;
  });

  await primary.host.exec("systemctl", "kill", "--signal=KILL", primary.unit);
  await untilReplaced(primary.host);
  for (const socket of sockets) socket.destroy();
  await expectRecovery();
});

test("instances that refuse connections because of subtransactions are sealed, promoted and attached", async () => {
  const { primary, standbys } = await untilInSync(scene);
  await sqlOn(primary.host, "CREATE TABLE nested (id int)");

  const loop = `BEGIN; DO $$ BEGIN FOR i IN 1..100 LOOP
    BEGIN INSERT INTO nested VALUES (i); EXCEPTION WHEN others THEN NULL; END; END LOOP; END $$; SELECT 1`;

  const socket = await session(primary.host, loop);
  await sqlOn(primary.host, "CHECKPOINT", "CHECKPOINT");
  await sleep(1_000);
  for (const { host } of standbys) await sqlOn(host, "CHECKPOINT");

  const [restarted] = standbys;
  await restarted.host.exec("systemctl", "kill", "--signal=KILL", restarted.unit);
  await untilProblem("replication-degraded", /catching-up \(.*not yet accepting/);

  await waitUntil(30_000, "the standby acknowledges commits", async () => {
    return (await sqlOn(primary.host, "SELECT count(*) FROM pg_stat_replication")) === "2";
  });

  await Promise.all(rig.machines.map((host) => host.exec("systemctl", "kill", "--signal=KILL", "db@*")));
  socket.destroy();
  await ledger.untilWriting();
  await expectRecovery();
});

for (const [what, hang, release] of [
  ["disk is frozen", "fsfreeze -f /srv/local", "fsfreeze -u /srv/local"],
  ["postmaster is stopped", `kill -STOP $(head -n 1 ${DATA}/pgdata/postmaster.pid)`, "true"],
  [
    "standbys are cut off",
    "ip rule add ipproto tcp sport 5432 table 9",
    "ip rule del ipproto tcp sport 5432 table 9",
  ],
]) {
  test(`a primary whose ${what} is reported and replaced`, async () => {
    const { primary, standbys } = await untilInSync(scene);
    for (const { host } of standbys) {
      await sh(primary.host, `ip route replace blackhole ${host.address} table 9`);
    }

    await sh(primary.host, hang);
    try {
      await untilProblem("writes-blocked", /./);
      await untilReplaced(primary.host);
    } finally {
      await sh(primary.host, release);
    }

    await expectRecovery();
  });
}

test("a server that was started by hand is stopped", async () => {
  const [{ unit, host }] = (await untilInSync(scene)).standbys;
  await sh(host, `rm -rf ${DATA}.before-*`);
  await expect("stop", unit);

  const byHand = `runuser -u postgres -- ${programs}/pg_ctl start -D ${DATA}/pgdata -l /tmp/by-hand.log -o --max_connections=200`;
  await sh(host, `rm ${DATA}/pgdata/standby.signal; ${byHand} >/dev/null`);
  await sqlOn(host, "CREATE TABLE by_hand ()");
  await sh(host, `runuser -u postgres -- touch ${DATA}/pgdata/standby.signal`);
  await expect("start", unit);
  await expectRecovery();
  assert.is(await sqlOn(host, "SELECT to_regclass('by_hand')"), "");
  assert.ok(await hasDataAside(host));
});

test("a reverted disk does not count in an election", async () => {
  const { primary, standbys } = await untilInSync(scene);
  const [reverted, lagging] = standbys;
  const paused = (script) => `systemctl kill --signal=STOP ${reverted.unit}; ${script}`;
  const copy = `mkdir /srv/local/old; cp -a ${DATA} ${DATA}.replica /srv/local/old`;

  await sh(reverted.host, paused(`${copy}; systemctl kill --signal=CONT ${reverted.unit}`));
  await sleep(20_000);
  await signalReceiver(lagging.host, "STOP");
  await sqlOn(primary.host, "CREATE TABLE bulk AS SELECT generate_series(1, 300000)");
  await ledger.untilWriting();
  await primary.host.vanish();

  // The directory keeps its creation time, as it does in a snapshot of the disk.
  const revert = `find ${DATA}/pgdata -mindepth 1 -delete; cp -a /srv/local/old/. /srv/local; rm -r /srv/local/old`;
  await sh(reverted.host, paused(`${revert}; systemctl kill --signal=KILL ${reverted.unit}`));
  await signalReceiver(lagging.host, "CONT");

  await waitUntil(45_000, "the loss is noticed", async () =>
    (await expect("events")).includes("has lost writes"),
  );
  await primary.host.boot();
  await expectRecovery();
});

test.run();
