import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { checkRoomForRewrite } from "../../../../src/features/datasets/controller/pins.ts";
import { planDataRollback } from "../../../../src/features/rollouts/decisions/restore-points.ts";
import { hasRestorePoint } from "../../../../src/features/rollouts/state/restore-points.ts";
import { shellScript } from "../../../../src/util/shell-script.ts";
import { database, saver, unit } from "../decisions/database.ts";

const directory = `/var/lib/flotilla-pool/${unit}`;
const time = "2026-01-01T00:00:00.000Z";
const root = mkdtempSync(`${tmpdir()}/deletions-`);
test.after(() => rmSync(root, { recursive: true }));

/** The snapshot of a release is on m1 and m2. measure.sh reads their pools, which are directories of this host. */
async function released(name = unit) {
  const db = await database({
    directory: `/var/lib/flotilla-pool/${name}`,
    environment: "BACKUP_COPY= BACKUP_SCRIPT=x",
  });

  const disks = mkdtempSync(`${root}/`);
  const copies = (id) => `${disks}/${id}/${name}.copies`;
  const pool = { state: "mounted", sizeBytes: 1000, freeBytes: 400, isMounted: true };

  for (const id of ["m1", "m2"]) {
    mkdirSync(`${copies(id)}/1_1_1_${time}_abcd_m1`, { recursive: true });
    db.machines[id].link.inspectPool = async () => pool;

    db.machines[id].link.measureData = async (what, path, ...others) => {
      if (what !== "histories") return "";

      const input = `mountpoint() { ${pool.isMounted}; }\n${shellScript("features/datasets/scripts/measure.sh")}`;
      const paths = [path, ...others].map((one) => one.replace(path, `${disks}/${id}`));
      return String(execFileSync("bash", ["-s", what, ...paths], { input })).replace(`${disks}/${id}`, path);
    };
  }

  const snapshot = { id: "abcd", time, by: saver, machines: ["m2", "m1"] };
  const datasets = [{ service: unit, snapshot, units: [unit], isKept: false }];
  await db.leader.propose({ kind: "restore-points", datasets });
  await db.pass(90_000);

  return { ...db, copies, pool, disks };
}

test("a restore point is offered until its last copy is known to be gone", async () => {
  const { leader, state, copies, pool, pass, told } = await released();
  const holders = () => planDataRollback(leader.view, unit, undefined).snapshots[0].machines;
  rmSync(copies("m2"), { recursive: true });
  await pass(30_000);
  assert.equal(holders(), ["m1"]);

  pool.isMounted = false;
  rmSync(copies("m1"), { recursive: true });
  await pass(30_000);
  assert.equal([holders(), told("restore-point-deleted")], [["m1"], []]);

  pool.isMounted = true;
  await pass(60_000);
  assert.throws(holders, /has been deleted/);
  assert.not.ok(hasRestorePoint(state, state.units.get(unit)));
  assert.is(told("restore-point-deleted").length, 1);
});

test("a shortened history is reported once", async () => {
  const { copies, clock, pass, told } = await released();
  assert.equal(told("history-shortened"), []);

  symlinkSync(String(Math.floor(clock.wall() / 1000)), `${copies("m2")}/.shortened`);
  await pass(70_000);
  assert.match(told("history-shortened").join("\n"), /^the pool of machine m2 .*$/);
});

test("a release warns if a rewrite of the data would not fit", async () => {
  const { leader, machines } = await released();

  const warningFor = (copyBytes) => {
    machines.m1.link.measurePool = async () => new Map([[directory, { copyBytes }]]);
    return checkRoomForRewrite(leader, unit);
  };

  assert.is(await warningFor(240), undefined);
  assert.match(await warningFor(260), "may delete the snapshot");
});

test("a restore point stays if its dataset is deeper in the pool, or the pool is a link", async () => {
  const { leader, disks, pass } = await released("own/data");
  renameSync(`${disks}/m2`, `${disks}/disk`);
  symlinkSync("disk", `${disks}/m2`);
  await pass(30_000);
  assert.equal(planDataRollback(leader.view, unit, undefined).snapshots[0].machines, ["m2", "m1"]);
});

test.run();
