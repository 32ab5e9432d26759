import { test } from "uvu";
import * as assert from "uvu/assert";
import { whyWaiting } from "../../../../src/features/datasets/decisions/placement.ts";
import { whyUnchecked } from "../../../../src/features/datasets/decisions/replica-checks.ts";
import { database, saver, unit } from "../decisions/database.ts";

const environment = `"BACKUP_RESTIC=sftp:copy:" BACKUP_COPY= BACKUP_STOPPED=no RESTIC_REPOSITORY=/var/backups/db`;

async function replicated(helperOptions = "") {
  const db = await database({ environment, helperOptions });
  const standby = () => db.state.newestData.get(unit).copy;
  const { link, done } = db.machines[standby().machine];

  /** The next checks have these results. The last one was in an earlier boot. */
  const reboot = async (...results) => {
    link.checkReplica = async () => (await results.shift()?.()) ?? "empty";
    await db.leader.propose({
      kind: "replica-checked",
      unit,
      number: standby().number,
      bootId: "earlier",
      damage: null,
    });

    await db.pass(100);
  };

  const setAside = () => done.filter((step) => step.startsWith("set aside"));
  return { ...db, standby, link, done, reboot, setAside, savedAt: () => db.state.backups.get(unit).at };
}

const damaged = () => ({ damage: "a file is corrupt" });
const unknown = () => Promise.reject(new Error("no response"));

test("a check without a result neither passes the replica nor discards it", async () => {
  const db = await replicated();
  assert.is(whyUnchecked(db.leader.view, unit), undefined);

  await db.reboot(unknown, () => "intact");
  assert.match(whyUnchecked(db.leader.view, unit), "has not passed its check");

  await db.pass(3_000);
  assert.is(whyUnchecked(db.leader.view, unit), undefined);
  assert.ok(db.savedAt());
  assert.equal(db.setAside(), []);
  db.leader.end();
});

for (const [name, result] of Object.entries({ damaged, vanished: () => "empty" })) {
  test(`a ${name} replica ceases to count, and is rebuilt on the same standby`, async () => {
    const db = await replicated();
    const before = db.standby();
    await db.reboot(result);
    assert.is(db.savedAt(), null);
    assert.is(db.told("copy-damaged").length, 1);
    assert.equal(db.setAside(), ["set aside /var/backups/db"]);

    await db.pass(15_000);
    assert.ok(db.savedAt());
    assert.ok(db.standby().machine === before.machine && db.standby().number > before.number);
    db.leader.end();
  });
}

test("no backup or move counts on a damaged replica, and it stays while the service's machine is lost", async () => {
  const db = await replicated();
  const [home, { setReplicaAside }] = [db.home(unit), db.link];
  db.link.setReplicaAside = unknown;
  await db.reboot(damaged);
  await db.save();
  assert.is(db.savedAt(), null);

  await db.move(db.standby().machine);
  assert.is(db.home(unit), home);

  db.cutOff(home);
  db.link.setReplicaAside = setReplicaAside;
  await db.pass(700_000);
  assert.match(whyWaiting(db.leader.view, unit), "its replica is damaged");
  assert.equal(db.setAside(), []);
  db.leader.end();
});

test("a failed run causes a check", async () => {
  const db = await replicated();
  let checks = 0;
  db.link.checkReplica = async () => ++checks && "intact";
  db.backups.succeed = () => false;
  await db.save();
  await db.save();
  assert.is(checks, 1);

  await db.pass(500_000);
  assert.is(checks, 5);
  db.leader.end();
});

for (const [cause, happen] of Object.entries({
  "a failed verification": (db) =>
    db.leader.propose({
      kind: "verified",
      unit,
      by: saver,
      machine: db.home(unit),
      snapshot: null,
      problem: "damaged",
    }),
  "a move that returns": (db) => {
    const { link, become } = db.machines[db.standby().machine];
    const { start } = link;
    link.start = async (name) => (name === unit ? (become(name, "failed") ?? "failed") : start(name));
    return db.move(db.standby().machine);
  },
})) {
  test(`${cause} causes a check`, async () => {
    const db = await replicated();
    db.link.checkReplica = async () => (db.setAside().length > 0 ? "empty" : damaged());
    await happen(db);
    await db.pass(60_000);
    assert.is(db.setAside().length, 1);
    assert.ok(db.savedAt() && !db.state.backups.get(unit).verification);
    db.leader.end();
  });
}

for (const option of ["ReplicationKey=no", "ReplicationKey=yes"]) {
  test(`with ${option}, the snapshot of a unit that does not commit counts only after the leader has synced it`, async () => {
    const db = await replicated(option);
    const [before, { flushReplica }] = [db.savedAt(), db.link];
    db.link.flushReplica = unknown;
    await db.save();
    assert.is(db.savedAt(), before);

    db.link.flushReplica = flushReplica;
    await db.pass(10_000);
    assert.ok(db.savedAt() > before);
    db.leader.end();
  });
}

test.run();
