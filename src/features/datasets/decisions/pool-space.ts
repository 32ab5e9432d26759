// A machine's pool holds both the data of its own services and replicas for others, and it must not fill up. This file
// has the limits, and estimates whether a machine has room for a replica.
//
// The thresholds are percentages of a pool that are free. scripts/btrfs-space.sh uses the first three as well.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { View } from "../../../core/schedule/view.ts";
import { formatSize, isBelow } from "../../../core/unit/values.ts";
import { poolDirectory } from "../options/data.ts";
import type { PoolReport, PoolSpace } from "../scripts/storage.ts";
import { specOf } from "./spec.ts";

/** Below this, a running service gets the space of the snapshots of recent releases. */
export const CRITICAL_PERCENT = 10;

/** Replicas leave this much to the services of their standby. */
export const RESERVE_PERCENT = 15;

/** Below this, old snapshots are deleted. */
export const SHORT_PERCENT = 20;

/** Deletions and moves of replicas aim at this much, so that they do not repeat at once. */
export const AMPLE_PERCENT = 25;

/** The space that a dataset takes in one pool. Blocks that several snapshots share count once. */
export interface DatasetUsage {
  readonly bytes: number;
  /** The part of `bytes` that only snapshots hold. */
  readonly snapshotBytes: number;
  /** The part of `snapshotBytes` that the latest snapshot does not hold. */
  readonly historyBytes: number;
  readonly setAsideBytes: number;
  /** The overwritten parts of extents that are still in use. */
  readonly overwrittenBytes: number;
  /** The size of a new replica. */
  readonly copyBytes: number;
  /** The name of the latest snapshot. */
  readonly latest: string | undefined;
  /** The last stream did not fit. */
  readonly isRefused: boolean;
}

/** By service. Null if measuring took too long. */
export type PoolUsage = ReadonlyMap<string, DatasetUsage | null>;

declare module "../../../core/leader/decisions/situation.ts" {
  interface ObservedMachine {
    /** Its pool as last inspected; undefined: it has none, or is not connected. */
    pool?: PoolReport | undefined;
    /** Measured only while space is short or replication fails. */
    poolUsage?: PoolUsage | undefined;
  }
}

export type Pools = Pick<Situation, "view" | "machines">;

export function poolOf({ machines }: Pools, machine: string): PoolSpace | undefined {
  const pool = machines.get(machine)?.pool;
  return pool?.state === "mounted" ? pool : undefined;
}

export const usageOf = ({ machines }: Pools, unit: string, machine: string): DatasetUsage | undefined =>
  machines.get(machine)?.poolUsage?.get(unit) ?? undefined;

/** The free bytes beyond a threshold; negative if less is free. */
export const bytesAbove = ({ freeBytes, sizeBytes }: PoolSpace, percent: number): number =>
  freeBytes - (sizeBytes * percent) / 100;

/** Undefined for a dataset outside the pool. */
export function pooledDirectoryOf({ state }: View, unit: string): string | undefined {
  const directory = state.newestData.get(unit)?.paths?.directory;
  return directory !== undefined && isBelow(directory, poolDirectory) ? directory : undefined;
}

export const hasPooledService = (view: View, machine: string): boolean =>
  [...view.placedOn(machine)].some(
    (unit) => pooledDirectoryOf(view, unit) && view.state.units.get(unit)?.desired === "launched",
  );

export const isFailing = ({ state }: View, unit: string): boolean =>
  state.backups.get(unit)?.failingSince !== undefined;

/** The size of a new replica, if it has been measured. */
export function replicaBytesOf(now: Pools, unit: string): number | undefined {
  const { machine = "", copy } = now.view.state.newestData.get(unit) ?? {};

  // While replication fails, the replica may be much smaller than the data.
  const replica = copy && !isFailing(now.view, unit) ? usageOf(now, unit, copy.machine) : undefined;
  return (usageOf(now, unit, machine) ?? replica)?.copyBytes;
}

/** The space that replicas may still take on a machine. Undefined if it is unknown, or if the service's replica is not in a pool. */
function spareBytes(now: Pools, unit: string, machine: string): number | undefined {
  const { view } = now;
  const pool = poolOf(now, machine);
  if (!pool || !pooledDirectoryOf(view, unit) || specOf(view.catalog, unit).standbyRepository) {
    return undefined;
  }

  return bytesAbove(pool, hasPooledService(view, machine) ? RESERVE_PERCENT : 0);
}

/** Whether a machine is known to lack the space for a replica. Its earlier snapshots may share all their blocks with that. */
export function lacksRoom(now: Pools, unit: string, machine: string): boolean {
  const there = now.machines.get(machine)?.poolUsage?.get(unit);
  const neededBytes = there === null ? 0 : (replicaBytesOf(now, unit) ?? 0) - (there?.copyBytes ?? 0);
  return (spareBytes(now, unit, machine) ?? Infinity) <= Math.max(0, neededBytes);
}

/** Why the standby of a service cannot take its next snapshot. */
export function whyNoRoom(now: Pools, unit: string): string | undefined {
  const { view } = now;
  const { copy, fallback } = view.state.newestData.get(unit) ?? {};

  // The failure was that of the former standby.
  if (fallback && fallback.copy.machine !== copy?.machine) return undefined;

  const standby = view.state.machines.get(copy?.machine ?? "");
  const pool = standby && poolOf(now, standby.id);
  if (!standby || !pool) return undefined;

  const isFull = isFailing(view, unit)
    ? usageOf(now, unit, standby.id)?.isRefused || lacksRoom(now, unit, standby.id)
    : (spareBytes(now, unit, standby.id) ?? Infinity) <= 0;
  if (!isFull) return undefined;

  const reserve = hasPooledService(view, standby.id) ? ` and keeps ${RESERVE_PERCENT}% for its services` : "";
  return (
    `the replica of ${unit} does not fit into the pool of ${callByAddress(standby)}, which has ${formatSize(pool.freeBytes)} ` +
    `of ${formatSize(pool.sizeBytes)} free${reserve}; see flotillactl data list, and delete data or enlarge a pool`
  );
}
