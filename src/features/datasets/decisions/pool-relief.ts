// When a pool runs short of space, running services come first. This file decides which snapshots are deleted, and
// which replicas move to another machine. pool-space.ts has the thresholds.

import type { CommandOf } from "../../../core/cluster/command.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import type { Standby } from "../state/dataset.ts";
import {
  AMPLE_PERCENT,
  bytesAbove,
  CRITICAL_PERCENT,
  hasPooledService,
  isFailing,
  lacksRoom,
  type Pools,
  pooledDirectoryOf,
  poolOf,
  RESERVE_PERCENT,
  replicaBytesOf,
  SHORT_PERCENT,
  usageOf,
  whyNoRoom,
} from "./pool-space.ts";
import { whyUnchecked } from "./replica-checks.ts";
import { backupUnitOf, findStandby, isCurrent } from "./replication.ts";

/** Deletes the least valuable snapshots of a dataset on one machine, until `percent` of the pool is free. */
export interface Trim {
  readonly directory: string;
  readonly percent: number;
  /** For a former replica: its latest snapshot may go too, if `successor` proves to have one. */
  readonly former?: { readonly latest: string; readonly successor: Standby } | undefined;
}

/** Snapshots that take less than this, and less than 1% of the pool, are worth more than their space. */
const NEGLIGIBLE_BYTES = 64 * 2 ** 20;

/** The deletions that give space back to the services of a machine, in the order in which to try them. */
export function decideTrims(now: Pools, machine: string): Trim[] {
  const { view } = now;
  const pool = poolOf(now, machine);
  if (!pool || bytesAbove(pool, SHORT_PERCENT) >= 0 || !hasPooledService(view, machine)) return [];

  const candidates = [...view.state.newestData].flatMap(([unit, dataset]) => {
    const [directory, usage] = [pooledDirectoryOf(view, unit), usageOf(now, unit, machine)];

    // A service that has lost its machine, or was destroyed, may need any of its snapshots.
    if (!directory || !usage?.latest || !isCurrent(view, unit, dataset)) return [];

    const successor = soundStandbyOf(now, unit);
    const isFormer = successor && ![dataset.machine, successor.machine].includes(machine);
    const former = isFormer ? { latest: usage.latest, successor } : undefined;
    const bytes = former ? usage.snapshotBytes : usage.historyBytes;

    return bytes < Math.min(NEGLIGIBLE_BYTES, pool.sizeBytes / 100) ? [] : { directory, former, bytes };
  });

  candidates.sort((a, b) => b.bytes - a.bytes);

  // The script deletes pinned snapshots only for the lower aims, and recent ones only for the lowest.
  return [AMPLE_PERCENT, RESERVE_PERCENT, CRITICAL_PERCENT]
    .filter((percent) => bytesAbove(pool, percent) < 0)
    .flatMap((percent) => candidates.map(({ directory, former }) => ({ directory, percent, former })));
}

/** The standby, if both it and the service's machine are known to have the data. */
export function soundStandbyOf({ view, machines }: Pools, unit: string): Standby | undefined {
  const { machine = "", copy, fallback } = view.state.newestData.get(unit) ?? {};
  const { at = null, verification } = view.state.backups.get(unit) ?? {};
  if (!copy || fallback || at === null || isFailing(view, unit)) return undefined;
  if (copy.check?.damage || verification?.problem || whyUnchecked(view, unit)) return undefined;

  return [machine, copy.machine].every((id) => machines.get(id)?.phase === "ready") ? copy : undefined;
}

/** The replicas that do not fit on a machine and would fit on another, largest first. Each stays usable until it is replaced. */
export function decideReplicaMoves(now: Pools, from: string): CommandOf<"replace-standby">[] {
  const { view, machines } = now;
  const datasets = [...view.state.newestData];

  // The space of a replica that is leaving may be enough for the others.
  const isOneLeaving = datasets.some(
    ([, { copy, fallback }]) => fallback?.copy.machine === from && copy?.machine !== from,
  );

  return datasets
    .flatMap(([unit, dataset]) => {
      const { copy } = dataset;
      if (copy?.machine !== from || !isCurrent(view, unit, dataset) || !whyNoRoom(now, unit)) return [];

      const observed = machines.get(dataset.machine)?.units;

      // Only a running service is replicated. A run that is under way may yet succeed.
      if (observed?.of(unit).active !== "active" || isRunning(observed.of(backupUnitOf(view, unit) ?? ""))) {
        return [];
      }

      if (!view.state.backups.has(unit) || (isOneLeaving && !isFailing(view, unit))) return [];

      const machine = findStandby(view, unit, (id) => id !== from && isBetter(now, unit, id));
      return machine
        ? ({ kind: "replace-standby", unit, number: copy.number, machine, isForSpace: true } as const)
        : [];
    })
    .sort((a, b) => (replicaBytesOf(now, b.unit) ?? 0) - (replicaBytesOf(now, a.unit) ?? 0));
}

function isBetter(now: Pools, unit: string, id: string): boolean {
  const { view } = now;
  const [machine, pool, bytes] = [view.state.machines.get(id), poolOf(now, id), replicaBytesOf(now, unit)];
  if (!machine || !pool || bytes === undefined) return false;
  if (isFailing(view, unit)) return !lacksRoom(now, unit, id);

  // A replica that is still current moves only to a machine where it can stay, and where the service can start.
  return (
    bytesAbove(pool, AMPLE_PERCENT) >= bytes && refusals(view, view.catalog.group(unit), machine).length === 0
  );
}
