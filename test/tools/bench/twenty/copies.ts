// What the copies cost, and how old they are. Both are read from the host, and not from the cluster's status.

import { copyFileSync, readdirSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { waitUntil } from "../../rig/process.ts";
import type { Machine } from "../../rig/rig.ts";
import { figureOf } from "../figure.ts";
import { readCounters } from "../rivals/usage.ts";
import { type Site, WAIT_LIMIT_MS } from "./site.ts";
import { rootOf, type Store } from "./store.ts";

const LOOK_EVERY_MS = 100;

/** The first copies after a start are not typical. */
const SETTLE_MS = 10_000;

/** Where a method keeps the snapshots of a dataset, and the path of the subvolume in each. */
interface Layout {
  readonly suffix: string;
  readonly subvolume: string;
}

const PRODUCT: Layout = { suffix: ".copies", subvolume: "/data" };
const LOOP: Layout = { suffix: ".loop", subvolume: "" };

/** Returns undefined if the file does not exist, as when a snapshot has just been deleted. */
function unlessMissing<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return undefined;
    throw error;
  }
}

/** When the newest record in a complete snapshot under `root` was acknowledged; 0 if there is none. */
function copiedUntilMs({ dataset, directory, acks }: Store, root: string, layout: Layout): number {
  const snapshots = `${root}${dataset}${layout.suffix}`;
  const names = unlessMissing(() => readdirSync(snapshots))?.filter((name) => /^\d/.test(name)) ?? [];

  for (const name of names.sort().reverse()) {
    const file = `${snapshots}/${name}${layout.subvolume}${directory}/records`;
    const ids = unlessMissing(() => readFileSync(file, "utf8"))?.split("\n") ?? [];
    const ack = acks.get(Number(ids.findLast((id) => acks.has(Number(id)))));
    if (ack) return ack.atMs;
  }

  return 0;
}

/** Waits until another running machine has a write of the service that is later than `sinceMs`, and returns that machine. */
export async function untilCopied(
  { rig }: Site,
  store: Store,
  { sinceMs = Date.now(), limitMs = WAIT_LIMIT_MS, layout = PRODUCT } = {},
): Promise<Machine> {
  let standby: Machine | undefined;
  await waitUntil(limitMs, `${store.unit} is copied`, () => {
    standby = rig.machines
      .filter((machine) => machine !== store.home() && machine.isRunning())
      .find((machine) => copiedUntilMs(store, rootOf(machine), layout) > sinceMs);
    return standby !== undefined;
  });

  return standby as Machine;
}

export const untilAllCopied = (site: Site, layout = PRODUCT): Promise<unknown> =>
  Promise.all(site.stores.map((store) => untilCopied(site, store, { layout })));

/** Runs `during`, and returns the share of a core in percent and the MB written a second, of all machines together. */
async function usageOf({ rig }: Site, during: () => Promise<unknown>): Promise<number[]> {
  const before = rig.machines.map(readCounters);
  await during();
  const after = rig.machines.map(readCounters);

  const perMs = (counter: "cpuMs" | "writtenBytes"): number =>
    after.reduce((sum, one, index) => sum + one[counter] - before[index][counter], 0) /
    (after[0].atMs - before[0].atMs);

  return [100 * perMs("cpuMs"), perMs("writtenBytes") / 1000];
}

/** Returns the usage, followed by the median and the greatest age of a copy in seconds. */
export async function sampleCopies(site: Site, sampleMs: number, layout = PRODUCT): Promise<number[]> {
  await Promise.all([untilAllCopied(site, layout), sleep(SETTLE_MS)]);
  const roots = new Map(site.rig.machines.map((machine) => [machine, rootOf(machine)]));
  const ages: number[] = [];

  const ageOf = (store: Store): number => {
    const others = [...roots].filter(([machine]) => machine !== store.home());
    return (Date.now() - Math.max(...others.map(([, root]) => copiedUntilMs(store, root, layout)))) / 1000;
  };

  const usage = await usageOf(site, async () => {
    for (const endMs = Date.now() + sampleMs; Date.now() < endMs; await sleep(LOOK_EVERY_MS)) {
      ages.push(...site.stores.map(ageOf));
    }
  });

  const { median, max } = figureOf("", "s", ages);
  return [...usage, median, max];
}

/** Even with a long interval, each service is copied once soon after its start. */
async function untilFirstCopiesEnd({ rig }: Site): Promise<void> {
  const running = ["systemctl", "list-units", "--no-legend", "--state=activating", "flotilla-backup@*"];
  await sleep(SETTLE_MS);

  for (const machine of rig.machines) {
    await waitUntil(WAIT_LIMIT_MS, "no copy runs", async () => (await machine.exec(...running)) === "");
  }
}

/** The usage between the copies of a long interval. */
export async function sampleRest(site: Site, sampleMs: number): Promise<number[]> {
  await untilFirstCopiesEnd(site);
  return usageOf(site, () => sleep(sampleMs));
}

/** Like `sampleCopies`, for plain-loop.sh. The services must have a long interval. */
export async function sampleLoop(site: Site, sampleMs: number): Promise<number[]> {
  const { machines, storage, keyFile, knownHostsFile } = site.rig;
  copyFileSync(new URL("plain-loop.sh", import.meta.url), `${storage.directory}/plain-loop.sh`);
  copyFileSync(keyFile, `${storage.directory}/loop.key`);
  copyFileSync(knownHostsFile, `${storage.directory}/loop.key.hosts`);
  await untilFirstCopiesEnd(site);

  try {
    for (const { unit, dataset, home } of site.stores) {
      const { address } = machines[(machines.indexOf(home()) + 1) % machines.length];
      const script = ["bash", `${storage.mountPoint}/plain-loop.sh`];
      const args = [dataset, `${dataset}${LOOP.suffix}`, `${storage.mountPoint}/loop.key`, address];
      await home().exec("systemd-run", "--collect", `--unit=loop-${unit}`, ...script, ...args);
    }

    return await sampleCopies(site, sampleMs, LOOP);
  } finally {
    for (const machine of machines) await machine.exec("systemctl", "stop", "loop-*");
  }
}
