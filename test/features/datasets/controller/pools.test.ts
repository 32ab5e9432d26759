import { test } from "uvu";
import * as assert from "uvu/assert";
import { whyNoRoom } from "../../../../src/features/datasets/decisions/pool-space.ts";
import { parseUsages } from "../../../../src/features/datasets/scripts/pool-usage.ts";
import { database, unit } from "../decisions/database.ts";

const MIB = 2 ** 20;
const directory = `/var/lib/flotilla-pool/${unit}`;

/** Pools of 1000 MiB. The database has 300 MiB on m1, and its standby m2 runs another service. */
async function pools() {
  const db = await database({ directory, environment: "BACKUP_COPY= BACKUP_STOPPED=no" });
  const standby = () => db.state.newestData.get(unit).copy.machine;
  assert.is(standby(), "m2");

  await db.start({ "git.service": "[Service]\nExecStart=/bin/git\n[X-Fleet]\nMachineID=m2\n" });
  const paths = { directory: "/var/lib/flotilla-pool/git.service" };
  db.state.newestData.set("git.service", { stay: 0, machine: "m2", paths });

  const empty = { other: 0, data: 0, latest: 0, history: 0 };
  const disks = {
    m1: { ...empty, data: 300 },
    m2: { ...empty, latest: 300, history: 100 },
    m3: { ...empty },
  };

  const free = (id) => Object.values(disks[id]).reduce((rest, mib) => rest - mib, 1000);
  for (const [id, disk] of Object.entries(disks)) {
    Object.assign(db.machines[id].link, {
      inspectPool: async () => ({ state: "mounted", sizeBytes: 1000 * MIB, freeBytes: free(id) * MIB }),
      hasReplica: async () => disk.latest > 0,
      measurePool: async () => {
        const rows = Object.entries(disk).flatMap(([kind, mib]) =>
          mib ? `${kind} ${mib * MIB} ${mib * MIB} ${directory}.copies/1/data` : [],
        );
        return parseUsages([`dataset ${directory}`, ...rows, ""].join("\n"));
      },
      trimSnapshots: async ({ percent, former }) => {
        disk.history = 0;
        if (former && free(id) < 10 * percent) disk.latest = 0;
      },
    });
  }

  db.backups.succeed = () => {
    const fits = disks.m1.data - disks[standby()].latest <= Math.max(0, free(standby()) - 150);
    if (fits) disks[standby()].latest = disks.m1.data;
    return fits;
  };

  const run = async (minutes = 3) => {
    for (let round = 0; round < 3 * minutes; round++) {
      await db.pass(15_000);
      await db.save();
    }
  };

  await run(1);
  return { ...db, disks, standby, run, obstacle: () => whyNoRoom(db.leader.situation(), unit) };
}

test("history gives way first, and then the replica moves and frees its space", async () => {
  const { disks, run, standby, told } = await pools();
  disks.m2.other = 480;
  await run();
  assert.equal([standby(), disks.m2.history, disks.m2.latest], ["m2", 0, 300]);

  disks.m2.other = 600;
  await run();
  assert.equal([standby(), disks.m2.latest, disks.m3.latest], ["m3", 0, 300]);
  assert.match(told("copy-place").at(-1), "the pool of machine m2 is short of space");
});

test("a replica that fits nowhere stays and is an obstacle, until a machine has room", async () => {
  const { disks, run, told, obstacle } = await pools();
  disks.m2.other = disks.m3.other = 380;
  disks.m1.data = 700;
  await run();
  assert.equal([told("copy-place").length, disks.m2.latest], [1, 300]);
  assert.match(obstacle(), /does not fit .* 220M of 1000M free and keeps 15%/);

  disks.m3.other = 0;
  await run();
  assert.equal([disks.m3.latest, obstacle()], [700, undefined]);
});

test("a current replica does not move to a pool that it would make short of space", async () => {
  const { disks, run, standby, obstacle } = await pools();
  disks.m2.other = 600;
  disks.m3.other = 520;
  await run();
  assert.equal([standby(), disks.m2.latest], ["m2", 300]);
  assert.match(obstacle(), "does not fit");
});

test("if the new standby fails, the replica is kept and does not go back and forth", async () => {
  const { disks, run, standby, told, backups } = await pools();
  backups.succeed = () => standby() === "m2";
  disks.m2.other = 600;
  await run(15);
  assert.equal([standby(), disks.m2.latest, told("copy-place").length], ["m2", 300, 3]);
});

test("a former replica stays unless the new standby really has a snapshot", async () => {
  const { disks, run, standby, backups } = await pools();
  backups.succeed = () => true;
  disks.m2.other = 600;
  await run();
  assert.equal([standby(), disks.m2.latest], ["m3", 300]);
});

test("the service's own machine keeps its latest snapshot, on which the next transfer builds", async () => {
  const { disks, run } = await pools();
  Object.assign(disks.m1, { latest: 100, history: 50, other: 500 });
  await run(1);
  assert.equal([disks.m1.history, disks.m1.latest], [0, 100]);
});

test("a machine without services keeps everything", async () => {
  const { disks, run, standby, obstacle, requests, key, outcome } = await pools();
  await outcome(requests.destroy(["git.service"], key()));
  disks.m2.other = 550;
  await run();
  assert.equal([standby(), disks.m2.history, obstacle()], ["m2", 100, undefined]);
});

test.run();
