import { test } from "uvu";
import * as assert from "uvu/assert";
import { takeSnapshot } from "../../../../src/features/datasets/controller/pins.ts";
import { database, saver, unit } from "../decisions/database.ts";

async function scene(setup = {}) {
  const db = await database(setup);
  const { m1 } = db.machines;

  /** For each run, whether the unit was told that its service is stopped. */
  const runs: boolean[] = [];
  db.answerBackups(async (_machine, by, operation) => {
    if (operation.do === "list") return JSON.stringify([{ short_id: "abcd", time: "2027-01-01T00:00:00Z" }]);

    runs.push([...m1.files.values()].some((text) => text.includes("BACKUP_STOPPED=yes")));
    if ((await m1.link.start(by)) !== "done") throw new Error("the store is away");
    return "";
  });

  const desire = (desired) => db.outcome(db.requests.desire([unit], desired, db.key()));
  return { ...db, runs, desire };
}

test("each stop is followed by one backup, after which the service is never overdue", async () => {
  const { desire, pass, runs, told, machines } = await scene();
  for (const count of [1, 2]) {
    await desire("loaded");
    await pass(150_000);
    assert.equal(runs, Array(count).fill(true));
    assert.not.match([...machines.m1.files.values()].join(), "BACKUP_STOPPED=yes");
    await desire("launched");
  }

  assert.equal(told("backup-late"), []);
});

test("a final backup that fails is overdue, and is repeated", async () => {
  const { desire, pass, backups, state } = await scene();
  backups.succeed = () => false;
  await desire("loaded");
  await pass(120_000);
  assert.ok(state.backups.get(unit).isLate);

  backups.succeed = () => true;
  await pass(150_000);
  assert.not.ok(state.backups.get(unit).isLate);
});

test("a service that can be saved only while it runs is not overdue while it is stopped", async () => {
  const { desire, pass, runs, told } = await scene({ environment: "A=b" });
  await desire("loaded");
  await pass(150_000);
  assert.equal([runs, told("backup-late")], [[], []]);
});

test("a start ends the backup of the stopped service first", async () => {
  const { desire, pass, machines, answerBackups } = await scene();
  answerBackups(() => new Promise(() => machines.m1.become(saver, "activating")));
  await desire("loaded");
  await pass(10_000);
  assert.is(machines.m1.active.get(saver), "activating");

  machines.m1.done.length = 0;
  await desire("launched");
  const jobs = machines.m1.done.filter((step) => [`stop ${saver}`, `start ${unit}`].includes(step));
  assert.equal(jobs, [`stop ${saver}`, `start ${unit}`]);
});

test("the loss of its machine costs nothing only if the service has not run since that backup", async () => {
  for (const hasRunAgain of [false, true]) {
    const { desire, pass, cutOff, state } = await scene({ options: "MaxDataLoss=0" });
    await desire("loaded");
    await pass(10_000);
    if (hasRunAgain) await desire("launched");

    cutOff("m1");
    await pass(30_000);
    assert.is(state.newestData.get(unit).departure.isSaved === true, !hasRunAgain);
  }
});

test("the snapshot of a release has the present data of a stopped service, or a problem that can be repaired", async () => {
  const { desire, pass, leader, backups } = await scene();
  await desire("loaded");
  for (const isGood of [true, false]) {
    backups.succeed = () => isGood;
    const attempt = takeSnapshot(leader, unit, 60);
    await pass(20_000);
    const { problem, isUnavoidable = false } = await attempt;
    assert.equal([problem, isUnavoidable], [isGood ? null : "the store is away", false]);
  }
});

test.run();
