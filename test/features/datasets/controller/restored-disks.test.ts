import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { whyWaiting } from "../../../../src/features/datasets/decisions/placement.ts";
import { chooseOlderData } from "../../../../src/features/datasets/decisions/restore.ts";
import { lostWritesProblems } from "../../../../src/features/datasets/routes/lost-writes.ts";
import { database, unit } from "../decisions/database.ts";

const environment = `"BACKUP_RESTIC=sftp:copy:" BACKUP_COPY= BACKUP_STOPPED=no RESTIC_REPOSITORY=/var/backups/db`;

test("the older data of a machine that the service has left are kept and reported", async () => {
  const db = await database({ environment: "BACKUP_STOPPED=no BACKUP_SCRIPT=%n/btrfs-copy.sh" });
  const { stay } = db.state.newestData.get(unit);
  assert.throws(() => chooseOlderData(db.leader.view, unit, "m1"), /no older data/);

  db.machines.m1.link.findOlderData = async (path) => ({ stay, path });
  await db.move("m2");
  await db.save();
  await db.pass(60_000);
  assert.equal(db.deletedOn("m1"), []);
  assert.is(db.told("data-outdated").length, 1);

  const notice = JSON.stringify(lostWritesProblems(viewUnit(db.leader, unit)));
  assert.match(
    notice,
    /gone back in time.*move db.service \S+ && flotillactl backup restore db.service --snapshot set-aside/,
  );
  assert.throws(() => chooseOlderData(db.leader.view, unit, "m2"), /are on machine m1/);

  await db.move("m1");
  assert.is(chooseOlderData(db.leader.view, unit, "m1").stay, stay);
  db.leader.end();
});

/** The service has returned to m1, whose older data that start has renamed. */
async function withOlderData() {
  const db = await database({ environment: "BACKUP_STOPPED=no BACKUP_SCRIPT=%n/btrfs-copy.sh" });
  const { stay } = db.state.newestData.get(unit);
  const { link } = db.machines.m1;

  link.findOlderData = async (path) => ({ stay, path });
  await db.move("m2");
  await db.save();
  assert.is(db.told("data-outdated").length, 1);

  link.locateData = async (path) => `${path}.before-1`;
  await db.move("m1");
  return { db, link, stay, notice: () => JSON.stringify(lostWritesProblems(viewUnit(db.leader, unit))) };
}

test("the notice has the new path as soon as the service runs on that machine", async () => {
  const { db, notice } = await withOlderData();
  assert.match(notice(), "older data are in /var/lib/db.before-1;");
  db.leader.end();
});

test("the notice ends as soon as the service runs with the older data", async () => {
  const { db, link, notice } = await withOlderData();
  await db.outcome(db.requests.desire([unit], "loaded", db.key()));
  link.locateData = async () => null;
  await db.outcome(db.requests.desire([unit], "launched", db.key()));
  assert.is(notice(), "[]");
  db.leader.end();
});

test("a disk that goes back to the same data again has lost writes, which are reported once", async () => {
  const { db, stay, notice } = await withOlderData();
  await db.save();
  const expected = db.state.newestData.get(unit).stay;
  const older = {
    unit,
    machine: "m1",
    expected,
    stay,
    directory: "/var/lib/db",
    path: "/var/lib/db.before-1",
  };

  // Until the next placement is recorded, the leader may repeat its finding.
  for (const machine of Object.values(db.machines)) machine.link.markData = async () => "unmarked";
  db.cutOff("m1");
  await db.pass(40_000);
  await db.leader.propose({ kind: "data-outdated", ...older });
  await db.leader.propose({ kind: "data-outdated", ...older });

  assert.is(db.told("data-outdated").length, 2);
  assert.match(notice(), /may have lost up to \d+ s of writes/);
  assert.not.match(notice(), "kept its newest data");
  db.leader.end();
});

/** Reboots the standby, whose replica then ends this long before the last backup. */
async function withOlderReplica(ms: number, delayMs = 0) {
  const db = await database({ environment, options: "MaxDataLoss=1min" });
  await db.pass(100_000);
  await db.save();

  const { machine, number } = db.state.newestData.get(unit).copy;
  const savedAt = db.state.backups.get(unit).at;

  db.machines[machine].link.findReplicaEnd = () =>
    new Promise((resolve) => db.clock.after(delayMs, () => resolve(savedAt - ms)));
  await db.leader.propose({ kind: "replica-checked", unit, number, bootId: "earlier", damage: null });
  await db.pass(100);
  return { db, savedAt };
}

test("a restored standby is brought up to date without waiting for the timer", async () => {
  const { db, savedAt } = await withOlderReplica(90_000);
  assert.is(db.told("copy-outdated").length, 1);
  assert.ok(db.state.backups.get(unit).at < savedAt);

  await db.pass(15_000);
  assert.ok(db.state.backups.get(unit).at > savedAt);
  db.leader.end();
});

test("a failover judges a restored standby by what it has, and a small difference of clocks is none", async () => {
  for (const ms of [90_000, 2_000]) {
    const { db } = await withOlderReplica(ms);
    db.cutOff("m1");
    await db.pass(40_000);
    assert.is(whyWaiting(db.leader.view, unit) !== undefined, ms > 2_000);
    db.leader.end();
  }
});

test("a failover waits for the age of a replica, and ends if that is too great", async () => {
  for (const ms of [90_000, 2_000]) {
    const { db } = await withOlderReplica(ms, 20_000);
    for (const { link } of [db.machines.m2, db.machines.m3]) {
      link.markData = async ({ ifRan }) => (ifRan ? "unmarked" : "restored");
    }

    db.cutOff("m1");
    await db.pass(40_000);

    const starts = [db.machines.m2, db.machines.m3]
      .flatMap(({ done }) => done)
      .filter((step) => step === `start ${unit}`);
    assert.is(starts.length, ms > 2_000 ? 0 : 1);
    assert.is(whyWaiting(db.leader.view, unit) !== undefined, ms > 2_000);
    db.leader.end();
  }
});

test("a placement is numbered above the marker that an earlier cluster has left", async () => {
  const db = await database();
  const { link, done } = db.machines.m2;
  link.markData = async ({ placementNumber }) => (placementNumber < 500 ? "ahead 500" : "restored");

  await db.move("m2");
  assert.is(db.state.newestData.get(unit).stay, 501);
  assert.is(done.filter((step) => step.endsWith(`start ${unit}`)).length, 1);
  db.leader.end();
});

/** The placement number of a database that the members take up from the same state, some days later. */
async function numberAfterReturn(days, resume) {
  const db = await database();
  db.clock.wall = () => Date.UTC(2027, 0, days) + db.clock.now();

  await db.leader.propose({ kind: "cluster-returned", renewedUntil: null });
  await resume(db);
  await db.pass(10_000);

  db.leader.end();
  return { stay: db.state.newestData.get(unit).stay, highest: db.state.generation };
}

for (const [how, resume] of Object.entries({
  "placed again": (db) => db.save().then(() => db.move("m2")),
  "restarted in its placement": (db) => db.requests.restart([unit], db.key()),
})) {
  test(`a service that is ${how} outdates every directory that restored members have forgotten`, async () => {
    const forgotten = await numberAfterReturn(1, (db) => db.save().then(() => db.move("m3")));
    const present = await numberAfterReturn(2, resume);
    assert.ok(present.stay > forgotten.highest, `${present.stay} is not above ${forgotten.highest}`);
  });
}

test("a service that has run throughout the members' outage keeps its number", async () => {
  const { stay } = await numberAfterReturn(1, () => {});
  assert.ok(stay < 100);
});

test.run();
