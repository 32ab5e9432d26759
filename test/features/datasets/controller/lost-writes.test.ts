import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../../src/api/views/unit.ts";
import { statusOf } from "../../../../src/cli/commands/cluster.ts";
import { dataSteps } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { directoriesScript } from "../../../../src/features/datasets/scripts/storage.ts";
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
    /^db.service lost up to \d+ s of writes .* cp --from \S+:\/var\/lib\/db db:\/ \.\/db-lost$/,
  );
  assert.ok(isHealthy);
  assert.is(await db.move(db.home(unit) === "m2" ? "m3" : "m2"), "ok");
  const { link } = reconnect();
  link.locateData = () => Promise.reject(new Error("not mounted"));
  assert.equal((await statusAfter(db, 90_000)).problems, problems);
  link.locateData = async () => "/var/lib/db.before-1";
  assert.match((await statusAfter(db, 60_000)).problems.join(), ":/var/lib/db.before-1 ");
  link.locateData = async () => null;
  assert.equal((await statusAfter(db, 60_000)).problems, []);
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
    for (const suffix of ["", ".flotilla-stay"])
      renameSync(`${parent}/db${suffix}`, `${parent}/db.before-1${suffix}`);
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
