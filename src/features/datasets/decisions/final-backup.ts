import type { Decision } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import { cancelDeparture, REFUSING_MS_MAX } from "../../../core/leader/decisions/departure.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { UnitState } from "../../../core/machine/link.ts";
import { isRunning, type Seen } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isLossAccepted } from "../state/dataset.ts";
import { backupUnitsInGroup, isRestored, specOf } from "./spec.ts";

/** How long a service may be down for its last backup, in milliseconds. */
export const LAST_BACKUP_MS_MAX = 60_000;

/** The backup that is needed before a unit that saves another one may leave its machine. */
interface LastBackup {
  /** The unit that is saved. */
  readonly of: string;
  /** That unit was stopped and released, so a backup is complete from now on. */
  readonly isDue: boolean;
}

/**
 * The backup that `saver` makes on `machine` after its service was stopped there for a planned move or an orderly shutdown,
 * so that the service finds all its data where it starts next. Undefined: none is needed, or it is done.
 */
export function lastBackupBy(view: View, saver: string, machine: string): LastBackup | undefined {
  const { state, catalog } = view;
  const { of, isForStopped } = catalog.get(saver)?.flotilla.backup ?? {};
  const placement = state.placements.get(saver);
  if (!supports(state, "newest-data") || of === undefined || !isForStopped) return undefined;
  if (placement?.machine !== machine || !placement.exclusive) return undefined;
  if (!state.moves.has(saver) && state.machines.get(machine)?.status !== "draining") return undefined;
  if (catalog.requirements(saver).has(of)) return undefined;
  if (isUnknown(view, of, machine)) return { of, isDue: false };
  if (!needsBackup(view, of, machine)) return undefined;
  if (state.backups.get(of)?.last === placement.generation) return undefined;
  return { of, isDue: !state.placements.has(of) };
}

/** Units on `machine` that save `unit` once it has been stopped there. */
export const finalBackupUnitsOf = (view: View, unit: string, machine: string): string[] =>
  backupUnitsInGroup(view.catalog, unit).filter((one) => lastBackupBy(view, one, machine)?.of === unit);

/** Whether a backup unit of the unit's group is about to leave `machine`, usually after a final backup. */
export const isBackupLeaving = ({ state, catalog }: View, unit: string, machine: string): boolean =>
  backupUnitsInGroup(catalog, unit).some(
    (one) =>
      catalog.get(one)?.flotilla.backup?.isForStopped === true &&
      state.placements.get(one)?.machine === machine &&
      (state.moves.has(one) || state.machines.get(machine)?.status === "draining"),
  );

/**
 * The unit that will save a running unit once that has been stopped to move; undefined: none can. `isNoted`: the cluster
 * knows already that the newest data of the unit are here.
 */
export function futureBackupUnit(view: View, unit: string): { by: string; isNoted: boolean } | undefined {
  const { state, catalog } = view;
  const placement = state.placements.get(unit);
  const { isRestored, finalBackupUnits } = specOf(catalog, unit);
  const by = finalBackupUnits.find((one) => state.placements.get(one)?.exclusive);
  if (!supports(state, "newest-data") || !placement || by === undefined || !isRestored) return undefined;
  return { by, isNoted: state.newestData.get(unit)?.stay === placementNumberOf(placement) };
}

/** Whether the unit may have run here in a stay that is not recorded yet. Its release will tell. */
function isUnknown(view: View, unit: string, machine: string): boolean {
  const placement = view.state.placements.get(unit);
  const noted = view.state.newestData.get(unit)?.stay ?? 0;
  return placement?.machine === machine && noted < placementNumberOf(placement) && isRestored(view, unit);
}

/**
 * Whether the newest data of a unit are on this machine alone, and its next start begins with a backup. If the unit failed
 * here, its data may be the reason: then the last backup from before is the better one. From format 7 on the move
 * itself says so, because a failure long ago must not make a planned move lose writes.
 */
function needsBackup(view: View, unit: string, machine: string): boolean {
  const { state } = view;
  const newest = state.newestData.get(unit);
  if (newest?.machine !== machine || newest.staleStay !== null) return false;
  const hasFailed = state.failures.get(unit)?.some((failure) => failure.machine === machine);
  if (supports(state, "datasets") ? isLossAccepted(newest) : hasFailed) return false;
  return isRestored(view, unit);
}

/** Follows a backup unit that saves its stopped service. After a good run it may leave the machine too. */
export function decideLastBackup(
  { view, machines }: Situation,
  placement: Placement,
): Verdict<Decision> | undefined {
  const { unit, machine, bootId, generation } = placement;
  const last = lastBackupBy(view, unit, machine);
  if (!last?.isDue) return undefined;
  const seen = machines.get(machine);
  if (seen?.units) {
    const observed = seen.units.of(unit);
    const outcome = judgeLastRun(observed, generation);
    const startedAt = observed.state?.run?.startedAtMs ?? 0;
    if (outcome === "bad")
      return cancelDeparture(view, placement, `${unit} failed to take the final snapshot of ${last.of}`);
    if (outcome === "good")
      return { task: { kind: "saved", unit: last.of, by: unit, machine, startedAt, last: generation } };
    const held = { machine, bootId, units: [{ unit, generation }] };
    const reason = `the result of the final snapshot of ${last.of} is unknown`;
    if (outcome === "unseen") return { task: { kind: "renew-generation", held, reason } };
  }
  const problem = seen?.unitProblem(unit);
  if (problem !== undefined) return { ...cancelDeparture(view, placement, problem), holdMs: REFUSING_MS_MAX };
  const reason = `${unit} did not finish the final snapshot of ${last.of} within ${LAST_BACKUP_MS_MAX / 1_000} s`;
  return { ...cancelDeparture(view, placement, reason), holdMs: LAST_BACKUP_MS_MAX };
}

/** The result of a unit's run in this generation. `unseen`: it has ended, and nobody knows how. */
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
