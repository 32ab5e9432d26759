import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { formats } from "../../../src/core/format.ts";
import { release0120 } from "../../released/release.ts";
import { setLeading } from "../../tools/rig/cluster.ts";
import { makeClockSettable, setClockError } from "../../tools/rig/wall-clock.ts";
import { openFormerRelease } from "../fixtures/former-release.ts";
import { poolPackages } from "../fixtures/pool.ts";
import { eventually, forEach, installRecorder, recorderUnit } from "../fixtures/recorder.ts";

// Release 0.12.0 stores snapshots and records while the leader's clock is a year ahead, and is then upgraded in two steps.

const former = await openFormerRelease(import.meta.url, poolPackages, undefined, release0120);
const { rig, operator, old, current, upgrade, clusterFile, cluster } = former;
const [home] = rig.machines;
const { acknowledged, startsOf } = installRecorder(rig);

const YEAR_S = 365 * 86_400;
const protections = { pool: "DataStandby=btrfs", restic: "DataStandby=restic\nSecret=restic.env" };
const services = Object.keys(protections);

function project(name: string, version: number): string {
  const directory = `${operator}/${name}`;
  mkdirSync(directory, { recursive: true });
  writeFileSync(`${directory}/restic.env`, "RESTIC_PASSWORD=test\n");
  writeFileSync(`${directory}/${name}.service`, recorderUnit(name, protections[name], version));
  return directory;
}

const save = () =>
  forEach(services, "is saved", (name) => home.exec("systemctl", "start", `flotilla-backup@${name}`));

const backupsOf = async (name: string, client = current) =>
  JSON.parse(await eventually("a list", () => client("backup", "list", name, "--json")));

const isFuture = (time: string) => Date.parse(time) > Date.now() + 600_000;

/** The writes after the correction are in no snapshot yet. */
async function saveAhead(): Promise<void> {
  await eventually("the machine leads", () => setLeading(cluster, home, true));
  await setClockError(home, YEAR_S);
  await sleep(3_000);
  await save();

  // The leader records runs in batches.
  await sleep(7_000);
  await setClockError(home, 0);
  await sleep(5_000);
}

async function expectRecords(name: string, expected: string[]): Promise<void> {
  const machine = await cluster.home(`${name}.service`);
  const stored = (await machine.exec("cat", `/var/lib/${name}/records`)).split("\n");
  const lost = expected.filter((record) => !stored.includes(record));
  console.log(`${name}: ${expected.length - lost.length} of ${expected.length} records are kept`);
  assert.equal(lost, []);
}

async function releaseAndRollBack(version: number): Promise<void> {
  for (const name of services) {
    // Earlier rollbacks have discarded records, as they should.
    const since = Number(startsOf(name).at(-1).split(" ")[1] ?? 0);
    const before = acknowledged(name).filter((record) => Number(record) > since);
    assert.ok(before.length > 5);

    await current("apply", project(name, version));
    await current("rollback", name, "--data", "--yes", "--timeout=120");
    await expectRecords(name, before);
  }
}

const step = (title: string, run: () => Promise<void>) =>
  test(title, () =>
    run().catch(async (error) => {
      console.log(error, (await cluster.ctl(["events"])).stdout);
      throw error;
    }),
  );

step("0.12.0 stores dates from the future", async () => {
  for (const machine of rig.machines) await makeClockSettable(rig, machine);
  writeFileSync(clusterFile, `pool = { size = "1G" }\n${readFileSync(clusterFile, "utf8")}`);
  await old("bootstrap", clusterFile, "--yes");

  for (const name of services) await old("apply", project(name, 1));
  await forEach(services, "moves", async (name) => {
    if ((await cluster.home(`${name}.service`)) !== home) await old("move", name, home.name);
  });

  await forEach(services, "is saved", (name) => old("backup", "run", name));
  await saveAhead();
  await save();

  for (const name of services) assert.ok(isFuture((await backupsOf(name, old)).backup.at), name);
  assert.ok(isFuture((await backupsOf("pool", old)).snapshots.at(-1).time));
});

step("the upgrade gives them the right order without a command", async () => {
  await upgrade();
  await eventually("the newest format is in force", async () =>
    assert.is((await cluster.client().call("GET /v1/version")).formats.inForce, formats.max),
  );

  await forEach(services, "has healed", async (name) => {
    const { backup, snapshots } = await backupsOf(name);
    assert.not.ok(
      isFuture(backup.at) || isFuture(snapshots.at(-1).time),
      JSON.stringify({ backup, snapshots }),
    );
  });

  await releaseAndRollBack(2);
});

step("rollback --data keeps every write from before the release after a clock was ahead", async () => {
  await saveAhead();
  for (const name of services) assert.ok(isFuture((await backupsOf(name)).snapshots.at(-1).time), name);
  await releaseAndRollBack(3);
});

test.run();
