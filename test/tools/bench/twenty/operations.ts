// Commands and faults, with their times in seconds.

import { readFileSync } from "node:fs";
import { poolDirectory } from "../../../../src/features/datasets/options/data.ts";
import type { Machine } from "../../rig/rig.ts";
import { timed } from "../figure.ts";
import { allReady } from "../site.ts";
import { untilAllCopied, untilCopied } from "./copies.ts";
import type { Site } from "./site.ts";
import type { Store } from "./store.ts";

/** 0.13.0 waits five minutes for a lost standby. */
const STANDBY_LIMIT_MS = 420_000;

const storesOn = ({ stores }: Site, machine: Machine): Store[] =>
  stores.filter(({ home }) => home() === machine);

const busiest = (site: Site): Machine =>
  site.rig.machines.toSorted((a, b) => storesOn(site, b).length - storesOn(site, a).length)[0];

/** Returns how long `work` takes, and the longest outage that it causes. No acknowledged write may be missing afterwards. */
async function planned(site: Site, work: () => Promise<unknown>): Promise<number[]> {
  await untilAllCopied(site);
  for (const { writer } of site.stores) await writer.audit();

  const sinceMs = Date.now();
  const tookMs = await timed(work);
  await site.untilWriting();
  const outageMs = Math.max(...site.stores.map(({ writer }) => writer.longestPauseMs(sinceMs)));

  for (const { unit, writer } of site.stores) {
    const { lost } = await writer.audit();
    if (lost > 0) throw new Error(`${unit} has lost ${lost} acknowledged writes`);
  }

  return [tookMs / 1000, outageMs / 1000];
}

/** The longer outage of two releases. Another interval also changes the units that Flotilla derives. */
export async function changeAll(site: Site): Promise<number[]> {
  const [, there] = await planned(site, () => site.setInterval("9s"));
  const [, back] = await planned(site, () => site.setInterval(undefined));
  return [Math.max(there, back)];
}

export async function drain(site: Site): Promise<number[]> {
  const machine = busiest(site);
  const count = storesOn(site, machine).length;

  try {
    return [count, ...(await planned(site, () => site.flotillactl("machine", "drain", machine.address)))];
  } finally {
    await site.flotillactl("machine", "undrain", machine.address);
  }
}

export async function rebootAll(site: Site): Promise<number[]> {
  const times = await planned(site, () => site.flotillactl("machine", "reboot", "--rolling"));
  return [...times, storesOn(site, busiest(site)).length];
}

/** The time from the power cut of a standby until the third machine has a newer copy of 100 MB. */
export async function cutStandby(site: Site): Promise<number[]> {
  const [store] = site.stores;
  const fill = 'head -c 100M /dev/urandom >"$0"; sync "$0"';
  await store.home().exec("sh", "-ec", fill, `${store.directory}/large`);
  const standby = await untilCopied(site, store);

  const sinceMs = Date.now();
  await standby.vanish();

  try {
    await untilCopied(site, store, { sinceMs, limitMs: STANDBY_LIMIT_MS });
    return [(Date.now() - sinceMs) / 1000];
  } finally {
    await standby.boot();
    await allReady(site.cluster);
    await site.untilWriting();
  }
}

export async function listData(site: Site): Promise<number[]> {
  await untilAllCopied(site);
  const script = readFileSync(new URL("age-history.sh", import.meta.url), "utf8");
  for (const machine of site.rig.machines) await machine.exec("bash", "-c", script, "bash", poolDirectory);

  await untilAllCopied(site);
  return [(await timed(() => site.flotillactl("data", "list"))) / 1000];
}
