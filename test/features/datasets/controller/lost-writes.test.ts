import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { statusOf } from "../../../../src/cli/commands/cluster.ts";
import { alertOfEvent } from "../../../../src/daemon/monitor/notifications.ts";
import { dataSteps } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { directoriesScript } from "../../../../src/features/datasets/scripts/storage.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { database, saver, unit } from "../decisions/database.ts";

const standby = { environment: "BACKUP_COPY= BACKUP_STOPPED=no" };

async function statusAfter(db, ms) {
  await db.pass(ms);
  await db.save();
  return statusOf([{ id: "here", role: "leader", status: "up" }], [], [viewUnit(db.leader, unit)]);
}

test("lost writes are shown for as long as their directory exists, and the cluster counts as healthy", async () => {
  const db = await database();
  const reconnect = db.cutOff("m1");
  const { problems, isHealthy } = await statusAfter(db, 30_000);
  assert.match(
    problems.join(),
    /^db.service may have lost up to \d+ s of writes .* cp --from \S+:\/var\/lib\/db db:\/ \.\/db-lost$/,
  );
  assert.ok(isHealthy);
  assert.is(await db.move(db.home(unit) === "m2" ? "m3" : "m2"), "ok");

  const { link } = reconnect();
  link.locateData = () => Promise.reject(new Error("not mounted"));
  assert.match((await statusAfter(db, 90_000)).problems.join(), /snapshot is not known.*:\/var\/lib\/db /);

  link.locateData = async () => "/var/lib/db.before-1";
  assert.match((await statusAfter(db, 60_000)).problems.join(), ":/var/lib/db.before-1 ");

  link.locateData = async () => null;
  assert.equal((await statusAfter(db, 60_000)).problems, []);
});

test("no command is offered for the data on a removed machine", async () => {
  const db = await database();
  db.cutOff("m1");
  await statusAfter(db, 30_000);
  await db.requests.removeMachine("m1", "remove");

  const { problems } = await statusAfter(db, 10_000);
  assert.match(
    problems.join(),
    /may have lost .* in \/var\/lib\/db on \S+ are out of reach until .* added again$/,
  );
});

/** Fails the database over from m1. `answer` gives the output of the comparison, from the times of the last two backups. */
async function failedOver(answer, setup = standby) {
  const db = await database(setup);
  const operations = [];
  for (const { link } of Object.values(db.machines)) link.findRestoredSnapshot = async () => "0123abcd";

  db.answerBackups(async ({ id }, _, operation) => {
    operations.push(`${id} ${operation.do} ${operation.snapshot ?? operation.manifest}`);
    return operation.do === "compare" ? answer(lastRuns) : "manifest";
  });

  const lastRuns = [];
  while (lastRuns.length < 2) {
    await statusAfter(db, 10_000);
    lastRuns.push(Math.floor(db.state.backups.get(unit).at / 1000));
  }

  const reconnect = db.cutOff("m1");
  const notice = async () => (await statusAfter(db, 40_000)).problems.join();
  assert.match(await notice(), /may have lost .* not been compared yet/);
  assert.equal(operations, []);

  reconnect();
  return { db, operations, notice };
}

test("the notice is withdrawn if the machine returns with the data of the snapshot", async () => {
  const { db, operations, notice } = await failedOver(() => "compared 0 60 complete\n");
  assert.is(await notice(), "");
  assert.equal(operations, [`${db.home(unit)} restic-manifest 0123abcd`, "m1 compare manifest"]);
  assert.match(db.told("writes-compared").join("\n"), /^db.service lost no synced writes .*$/);
  assert.is(db.state.stays.get(unit).at(-1).missingMs, 0);
  assert.equal(db.deletedOn("m1"), []);
});

for (const [what, answer, expected] of [
  ["a count is a minimum", ([, last]) => `1 ${last}`, /lost changes to at least 1 file .* unsynced writes/],
  [
    "a busy service keeps its notice",
    ([previous]) => `0 ${previous}`,
    /may have lost up to .* are equal .* unsynced writes/,
  ],
  ["an idle service has no notice", ([previous]) => `0 ${previous - 1}`, /^$/],
]) {
  test(`after a crash, ${what}, and the history and the webhook keep the period`, async () => {
    const { db, notice } = await failedOver((runs) => `compared ${answer(runs)} partial\n`);
    assert.match(await notice(), expected);

    const { missingMs } = db.state.stays.get(unit).at(-1);
    assert.ok(missingMs > 0);

    const event = db.state.events.find(({ kind }) => kind === "writes-compared");
    const { status, message } = alertOfEvent(db.state, event, { index: 1, place: 0 });
    assert.is(status, "occurred");
    assert.match(message, `unsynced writes of up to ${Math.ceil(missingMs / 1000)} s`);
  });
}

test("a comparison that fails keeps the notice, and is repeated until it counts the files", async () => {
  let answer = () => Promise.reject(new FlotillaError("backup-no-snapshot", "snapshot not found"));
  const { db, notice } = await failedOver(() => answer());
  assert.match(await notice(), /may have lost .* could not be compared \(snapshot not found\)/);

  answer = () => "";
  assert.match(await notice(), /may have lost .* gave no result/);

  answer = () => "compared 1 61 complete\n";
  await db.pass(120_000);

  assert.match(
    await notice(),
    /^db.service lost changes to 1 file .* last write was on 1970-01-01 at 00:01:01 UTC; to read/,
  );
  assert.is(db.told("writes-compared").length, 1);
});

test("a comparison that fails after much work is not repeated soon", async () => {
  const { db, operations } = await failedOver(
    () => new Promise((resolve) => db.clock.after(60_000, () => resolve(""))),
  );
  await db.pass(300_000);
  assert.is(operations.filter((one) => one.includes("restic-manifest")).length, 1);
});

test("a dump is not compared with the files of its database", async () => {
  const environment = `${standby.environment}\nEnvironment=BACKUP_KIND=postgresql`;
  const { notice } = await failedOver(() => "compared 0 60 complete\n", { environment });
  assert.match(await notice(), /may have lost .* not a plain copy/);
});

test("a directory is found after a restore has renamed it, and an empty mount point proves nothing", () => {
  const parent = mkdtempSync(`${tmpdir()}/flotilla-`);
  const input = directoriesScript();

  const locate = () => {
    const { status, stdout } = spawnSync("bash", ["-s", "locate", `${parent}/db`, "7"], {
      input,
      encoding: "utf8",
    });
    return [status, stdout];
  };

  const create = (stay) => {
    mkdirSync(`${parent}/db`);
    writeFileSync(`${parent}/db.flotilla-stay`, `${stay}\n`);
  };

  try {
    assert.equal(locate(), [1, ""]);
    create(7);
    assert.equal(locate(), [0, `found\t${parent}/db\n`]);

    for (const suffix of ["", ".flotilla-stay"]) {
      renameSync(`${parent}/db${suffix}`, `${parent}/db.before-1${suffix}`);
    }

    create(9);
    assert.equal(locate(), [0, `found\t${parent}/db.before-1\n`]);

    rmSync(`${parent}/db.before-1`, { recursive: true });
    assert.equal(locate(), [0, ""]);
  } finally {
    rmSync(parent, { recursive: true });
  }
});

test("replication is skipped until the machine knows its standby", async () => {
  const db = await database(standby);

  const isSkippedOn = (id) =>
    dataSteps(db.leader.view, saver, id).steps.some((step) => step.startsWith("ExecCondition="));

  assert.equal(["m1", db.state.newestData.get(unit).copy.machine].map(isSkippedOn), [false, true]);
  db.state.newestData.delete(unit);
  assert.ok(isSkippedOn("m1"));
});

test("a standby's snapshot is called a copy, and a repository's a backup", async () => {
  for (const [setup, word] of [
    [standby, "copy"],
    [{}, "backup"],
  ]) {
    const db = await database(setup);
    await db.pass(90_000);

    assert.is(
      statusOf([], [], [viewUnit(db.leader, unit)]).problems.at(-1),
      `db.service has no recent ${word}`,
    );
  }
});

test.run();
