// A planned move must lose no write. After the service has stopped, its backup unit therefore runs once more before it
// leaves the machine. This file decides when such a final backup is needed, and what happens if it fails or takes too
// long: a move is cancelled, and a shutdown tries again.

import type { Decision } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import { restartDecision } from "../../../core/cluster/placements.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import { cancelDeparture, REFUSING_MS_MAX } from "../../../core/leader/decisions/departure.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { UnitState } from "../../../core/machine/link.ts";
import { isRunning, type Seen } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isDerived } from "../options/data.ts";
import { isLossAccepted } from "../state/dataset.ts";
import { datesOf } from "./runs.ts";
import { backupUnitsInGroup, isRestored, specOf } from "./spec.ts";

/** How long a service may be down for its final backup, in milliseconds. */
export const FINAL_BACKUP_MS_MAX = 60_000;

/** The limit if an operator has stopped the service, so that there is no outage to end. */
const STOPPED_MS_MAX = 3_600_000;
const RETRY_MS = 5_000;

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** How long each backup unit took when this leader last prepared its move, in milliseconds. */
    preparatoryMs?: Map<string, number>;
  }
}

/** The backup that a backup unit must make before it may leave its machine. */
interface FinalBackup {
  /** The service. */
  readonly of: string;
  /** The service has been stopped and released, so a backup that starts now has every write. */
  readonly isDue: boolean;
}

/**
 * The backup that `backupUnit` makes on `machine` after its service was stopped there for a planned move or an orderly shutdown,
 * so that the service finds all its data where it starts next. Undefined: none is needed, or it is done.
 */
export function finalBackupBy(view: View, backupUnit: string, machine: string): FinalBackup | undefined {
  const { state, catalog } = view;
  const { of, isForStopped, isForMachine } = catalog.get(backupUnit)?.flotilla.backup ?? {};
  const placement = state.placements.get(backupUnit);
  if (of === undefined || !isForStopped) return undefined;
  if (placement?.machine !== machine || !placement.exclusive) return undefined;

  const isShutdown = state.machines.get(machine)?.status === "draining";
  if (!state.moves.has(backupUnit) && !isShutdown) return undefined;
  if (catalog.requirements(backupUnit).has(of)) return undefined;

  // Without a standby there is no destination. A move is cancelled by the failure, but a shutdown would only be delayed.
  if (isShutdown && isForMachine && !state.newestData.get(of)?.copy) return undefined;
  if (isUnknown(view, of, machine)) return { of, isDue: false };
  if (!needsBackup(view, of, machine)) return undefined;
  if (state.backups.get(of)?.last === placement.generation) return undefined;

  return { of, isDue: !state.placements.has(of) };
}

/** The backup units on `machine` that save `unit` once it has been stopped there. */
export const finalBackupUnitsOf = (view: View, unit: string, machine: string): string[] =>
  backupUnitsInGroup(view.catalog, unit).filter((one) => finalBackupBy(view, one, machine)?.of === unit);

/** Whether a backup unit of the unit's group is about to leave `machine`, usually after a final backup. */
export const isBackupLeaving = ({ state, catalog }: View, unit: string, machine: string): boolean =>
  backupUnitsInGroup(catalog, unit).some(
    (one) =>
      catalog.get(one)?.flotilla.backup?.isForStopped === true &&
      state.placements.get(one)?.machine === machine &&
      (state.moves.has(one) || state.machines.get(machine)?.status === "draining"),
  );

/**
 * The unit that will make the final backup if a running service moves; undefined if none can. `isNoted`: the dataset already
 * records the present placement.
 */
export function futureBackupUnit(view: View, unit: string): { by: string; isNoted: boolean } | undefined {
  const { state, catalog } = view;
  const placement = state.placements.get(unit);
  const { protection, finalBackupUnits } = specOf(catalog, unit);
  const by = finalBackupUnits.find((one) => state.placements.get(one)?.exclusive);
  if (!placement || by === undefined || protection !== "snapshots") {
    return undefined;
  }

  return { by, isNoted: state.newestData.get(unit)?.stay === placementNumberOf(placement) };
}

/** Whether the unit may have run here in a placement that is not recorded yet. This is resolved when it is released. */
function isUnknown(view: View, unit: string, machine: string): boolean {
  const placement = view.state.placements.get(unit);
  const noted = view.state.newestData.get(unit)?.stay ?? 0;
  return placement?.machine === machine && noted < placementNumberOf(placement) && isRestored(view, unit);
}

/**
 * Whether the newest data of a service are only on this machine, and its next start restores a snapshot. If the service failed
 * here, its data may be the cause, and the previous backup is the better one. The move itself states this,
 * because an old failure must not make a planned move lose writes.
 */
function needsBackup(view: View, unit: string, machine: string): boolean {
  const { state } = view;
  const newest = state.newestData.get(unit);
  if (newest?.machine !== machine || newest.staleStay !== null) return false;

  return !isLossAccepted(newest) && isRestored(view, unit);
}

/** Tracks a final backup. After a successful run, the backup unit may leave the machine too. */
export function decideFinalBackup(now: Situation, placement: Placement): Verdict<Decision> | undefined {
  const { view, machines } = now;
  const { unit, machine, generation } = placement;
  const last = finalBackupBy(view, unit, machine);
  if (!last?.isDue) return undefined;

  const seen = machines.get(machine);
  if (seen?.units) {
    const observed = seen.units.of(unit);
    const outcome = judgeLastRun(observed, generation);
    const run = observed.state?.run;

    if (outcome === "bad") {
      return afterFailure(view, placement, `${unit} failed to take the final snapshot of ${last.of}`);
    }

    if (view.state.newestData.get(last.of)?.copy?.check?.damage) {
      return cancelDeparture(view, placement, `the replica of ${last.of} is damaged`);
    }

    if (outcome === "good" && run) {
      return {
        task: { kind: "saved", unit: last.of, by: unit, machine, ...datesOf(now, run), last: generation },
      };
    }

    if (outcome === "unseen") {
      return {
        task: restartDecision(placement, `the result of the final snapshot of ${last.of} is unknown`),
      };
    }
  }

  const problem = seen?.unitProblem(unit);
  if (problem !== undefined) {
    return { ...cancelDeparture(view, placement, problem), stableForMs: REFUSING_MS_MAX };
  }

  const stableForMs = finalLimitMs(view, unit);

  // A derived unit times out by itself when it stops making progress.
  if (stableForMs === STOPPED_MS_MAX && isDerived(unit) && seen?.units?.of(unit).active === "activating") {
    return {};
  }

  const reason = `${unit} did not finish the final snapshot of ${last.of} within ${Math.round(stableForMs / 1_000)} s`;
  return { ...cancelDeparture(view, placement, reason), stableForMs };
}

/** A move can be cancelled. A shutdown cannot, so only another attempt can save the latest writes. */
const afterFailure = (view: View, placement: Placement, reason: string): Verdict<Decision> =>
  view.state.machines.get(placement.machine)?.status === "draining"
    ? { task: restartDecision(placement, reason), stableForMs: RETRY_MS }
    : cancelDeparture(view, placement, reason);

/** Cancelling a snapshot that takes as long as predicted would cause an outage for nothing. */
function finalLimitMs({ state, catalog, preparatoryMs }: View, backupUnit: string): number {
  const isLaunched = (unit: string): boolean =>
    !unit.endsWith(".timer") && state.units.get(unit)?.desired === "launched";

  return catalog.group(backupUnit).some(isLaunched)
    ? Math.max(FINAL_BACKUP_MS_MAX, 2 * (preparatoryMs?.get(backupUnit) ?? 0))
    : STOPPED_MS_MAX;
}

/** The result of a unit's run in this generation. `unseen`: it has ended with an unknown result. */
function judgeLastRun(
  seen: Seen & { readonly state: UnitState | undefined },
  generation: number,
): "under-way" | "good" | "bad" | "unseen" {
  const { gate, asked, started, isStarting, state } = seen;
  if (gate !== generation || started !== generation || isStarting || isRunning(seen)) return "under-way";

  const run = asked === generation ? state?.run : undefined;
  if (run === undefined || run.isPast) return "unseen";
  return run.isGood ? "good" : "bad";
}
