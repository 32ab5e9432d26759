// A snapshot takes time, and may pause its service. This file decides when that cost deserves a warning, and what to
// suggest. It also limits the snapshots that prepare a move.

import type { View } from "../../../core/schedule/view.ts";
import { isInPool, whyNotMounted } from "./layout.ts";
import { directoriesOf } from "./saved-directories.ts";
import { specOf } from "./spec.ts";

/** What a run of a backup unit has cost, in milliseconds. */
export interface SnapshotCost {
  readonly durationMs: number;
  /** The longest pause of the service. */
  readonly pauseMs: number;
}

const LONG_PAUSE_MS = 1_000;
const LONG_RUN_MS = 30_000;

/** The cost that two of the last three runs have reached. A first full transfer or a daily prune does not count. */
export function usualCost(runs: readonly SnapshotCost[]): SnapshotCost {
  const usual = (measure: keyof SnapshotCost): number =>
    runs
      .slice(-3)
      .map((run) => run[measure])
      .sort((a, b) => b - a)[1] ?? 0;

  return { durationMs: usual("durationMs"), pauseMs: usual("pauseMs") };
}

/** A long run matters only for a standby. A nightly upload to a repository may take hours. */
export const isCostly = ({ catalog }: View, by: string, { durationMs, pauseMs }: SnapshotCost): boolean =>
  pauseMs >= LONG_PAUSE_MS ||
  (durationMs >= LONG_RUN_MS && catalog.get(by)?.flotilla.backup?.isForMachine === true);

/**
 * The longest snapshot of a running service after which it may be stopped for a move, in milliseconds. This exceeds the usual
 * limit of a final snapshot, which copies each changed file only once and does not compete with the service.
 */
export const PREPARATORY_MS_MAX = 90_000;

/**
 * How long a preparatory snapshot may take after one of `previousMs`. Each saves what was written during the previous one, so
 * they become shorter while they work off a backlog. If they do not, the final snapshot would be as long.
 */
export const nextSnapshotLimitMs = (previousMs: number): number =>
  Math.max(PREPARATORY_MS_MAX, 0.75 * previousMs);

/** The steps that make the snapshots of a service cheaper. */
export function snapshotRemedy(view: View, unit: string, hasPools: boolean): string {
  const { data } = view.catalog.get(unit)?.flotilla ?? {};
  const { directory, mounts, standby, standbyRepository } = specOf(view.catalog, unit);
  const general = "check the load of the disks and the network";
  if (directory === undefined || (standby && standbyRepository === undefined)) return general;

  const paths = { directory, ...(mounts && { mounts }) };
  const isPooled = isInPool(paths);
  if (!isPooled && whyNotMounted(view, [], directoriesOf(paths)) !== undefined) return general;

  const steps = [
    !isPooled &&
      !hasPools &&
      'set pool = { size = "20G" } in cluster.toml (at least three times the size of the data)',
    !isPooled && !hasPools && "run flotillactl bootstrap cluster.toml",
    !data && "replace its backup and restore units with Data= and DataStandby=yes",
    !isPooled && `run flotillactl data import ${unit} (the service is down during the copy)`,
    data?.standby === "restic" && "set DataStandby=btrfs",
  ].filter((step) => step !== false);

  return steps.length > 0 ? `to use the pool's snapshots, ${steps.join(", then ")}` : general;
}
