import { readFileSync } from "node:fs";
import { defaultLease, takeoverAfter } from "../../../src/core/lease/bound.ts";
import {
  describeSyncCluster,
  openSyncCluster,
  type SyncCluster,
  untilMirrored,
} from "../../e2e/fixtures/sync-cluster.ts";
import {
  acknowledgements,
  audit,
  longestPauseMs,
  untilWriting,
  WRITER,
  WRITER_DATA,
  writerUnit,
} from "../../e2e/fixtures/sync-writer.ts";
import type { Machine } from "../rig/rig.ts";
import type { Bed, Bench } from "./bench.ts";
import { allReady, until } from "./site.ts";

// DataStandby=sync with the default lease. The service needs no recovery, so a failover is its whole pause.

const SIZES_GB = [1, 20];
const RATES_PER_RUN = 3;
const LEASE_BOUND_MS = Math.round(takeoverAfter(0, defaultLease, { machinePpm: 0, memberPpm: 0 }));

const script = readFileSync(new URL("./sync-volume.sh", import.meta.url), "utf8");

const call = (machine: Machine, ...words: string[]): Promise<string> =>
  machine.exec("bash", "-c", script, "sync-volume", ...words);

async function rolesOf(site: SyncCluster): Promise<Record<"primary" | "secondary", Machine>> {
  await allReady(site.cluster);
  const copies = await untilMirrored(site);
  const primary = await untilWriting(site);
  return { primary, secondary: copies.find((machine) => machine !== primary)! };
}

/** Measures all directories in turn, on the same two machines, because a disk's speed varies. */
async function measureRates(site: SyncCluster, { runs, report, say }: Bed): Promise<void> {
  const { primary, secondary } = await rolesOf(site);
  for (const machine of [primary, secondary]) {
    await call(machine, "connect", primary.address, secondary.address);
  }

  await call(primary, "format");
  const place = (name: string, directory: string) => ({ name, directory, rates: [] as number[] });
  const volume = place("sync volume", WRITER_DATA);

  const others = [
    place("manual DRBD on loop files", "/mnt/loop"),
    place("manual DRBD on raw disks", "/mnt/raw"),
    place("plain disk", "/var/lib"),
  ];

  await primary.exec("systemctl", "kill", "--signal=STOP", WRITER);
  for (let run = 0; run < runs * RATES_PER_RUN; run++) {
    for (const { directory, rates } of [volume, ...others]) {
      rates.push(Number(await call(primary, "rate", directory)));
    }
  }

  await primary.exec("systemctl", "kill", "--signal=CONT", WRITER);
  for (const machine of [primary, secondary]) await call(machine, "remove");

  for (const { name, rates } of [volume, ...others]) {
    say(`${name}: ${rates.join(", ")} commits/s`);
    report(`SQLite: ${name}`, "commits/s", rates);
  }

  for (const { name, rates } of others) {
    report(
      `SQLite: sync to ${name}`,
      "%",
      rates.map((rate, run) => (100 * volume.rates[run]!) / rate),
    );
  }
}

async function pauseWithout(site: SyncCluster, role: "primary" | "secondary"): Promise<number> {
  const victim = (await rolesOf(site))[role];
  const sinceMs = Date.now();

  // The primary cannot tell a partition from a power cut, and a partition saves a boot.
  await (role === "primary" ? victim.vanish() : victim.partition());
  const { lost, twoWriters } = await audit(site);
  if (lost.length + twoWriters.length > 0) {
    throw new Error(`${lost.length} writes lost, ${twoWriters.length} overlapping writers`);
  }

  const pauseMs = longestPauseMs(site, sinceMs);
  victim.heal();
  await victim.boot();
  return pauseMs;
}

/** From the end of the last lease bound, when the leader declared the machine lost, to the start of the service's process. */
async function startDelayMs(site: SyncCluster): Promise<number> {
  const { events } = await site.cluster.client().call("GET /v1/events");
  const lost = events.findLast(({ kind }) => kind === "lost");
  if (!lost) throw new Error("no machine was declared lost");

  return acknowledgements(site).at(-1)!.processMs - new Date(lost.at).getTime();
}

async function measureSize(site: SyncCluster, sizeGb: number, bed: Bed): Promise<void> {
  await site.cluster.expect("start", "--replace", writerUnit(site, `DataStandby=sync ${sizeGb}G`));
  await until(`the volume has ${sizeGb} GB`, async () => {
    const blocks = await (await untilWriting(site)).exec("stat", "-fc", "%b", WRITER_DATA);
    return Number(blocks) * 4096 > 0.9 * sizeGb * 2 ** 30;
  });

  if (sizeGb === SIZES_GB[0]) await measureRates(site, bed);
  for (const [role, name, aimMs] of [
    ["primary", "failover", LEASE_BOUND_MS + 3_000],
    ["secondary", "stall without the secondary", 3_000],
  ] as const) {
    const title = `sync, ${sizeGb} GB: ${name}`;
    const pauses: number[] = [];
    const delays: number[] = [];

    while (pauses.length < bed.runs) {
      pauses.push(await pauseWithout(site, role));
      if (role === "primary") delays.push(await startDelayMs(site));
    }

    if (delays.length > 0) bed.report(`sync, ${sizeGb} GB: start after the lease bound`, "ms", delays, 1_500);
    bed.say(`${title}: ${pauses.join(", ")} ms`);
    bed.report(title, "ms", pauses, aimMs);
  }

  await untilMirrored(site);
}

export const syncVolume: Bench = {
  runs: 3,
  needsMachines: true,
  measure: async (bed) => {
    const { ttlMs } = defaultLease;
    const site = await openSyncCluster({
      name: "bench-sync",
      packages: ["sqlite3"],
      diskGb: 32,
      ttlMs,
      say: bed.say,
    });

    try {
      for (const sizeGb of SIZES_GB) await measureSize(site, sizeGb, bed);
    } catch (error) {
      bed.say(await describeSyncCluster(site));
      throw error;
    } finally {
      await site.cluster.rig.down();
    }
  },
};
