import type { MachineRecord } from "../../../core/cluster/state.ts";
import { reasonToLeave } from "../../../core/schedule/reason-to-leave.ts";
import type { View } from "../../../core/schedule/view.ts";
import { FlotillaError } from "../../../util/error.ts";
import { unsavedMs } from "../state/datasets.ts";
import { futureSaver, isRestored } from "./last-backup.ts";
import { isProtected, maxDataLossMs } from "./protection.ts";

/** A service that a planned operation would separate from some of its data. */
export interface PlannedLoss {
  readonly unit: string;
  readonly reason: string;
}

/** The protected services among `units` that are placed where their newest data are, or may be. */
export function holdingData(view: View, units: Iterable<string>): string[] {
  const { placements, newestData } = view.state;
  return [...units].filter((unit) => {
    const machine = placements.get(unit)?.machine;
    const dataset = newestData.get(unit);
    const mayHaveData = dataset
      ? dataset.machine === machine
      : view.state.units.get(unit)?.desired === "launched";
    return machine !== undefined && mayHaveData && isProtected(view, unit);
  });
}

/** Returns the losses that a planned move of these units would cause. */
export function lossesOfMove(view: View, units: Iterable<string>): PlannedLoss[] {
  return holdingData(view, units).flatMap((unit) => {
    if (futureSaver(view, unit)) return [];
    const reason = isRestored(view, unit)
      ? `${unit} would lose the writes since its last backup, because no loaded backup unit can take a final snapshot after it stops`
      : `${unit} would start without its data, because the data is on a local disk and no unit restores it`;
    return [{ unit, reason }];
  });
}

/** Returns the losses among `units` if their constraints no longer match `machine`. An eviction makes no final backup. */
export function lossesOfEviction(view: View, units: Iterable<string>, machine: MachineRecord): PlannedLoss[] {
  return holdingData(view, units).flatMap((unit) => {
    const why = machine.isRemoving ? "the machine is being removed" : reasonToLeave(view, unit, machine);
    const reason = `${unit} would leave its latest data behind on machine ${machine.id} (${why})`;
    return why === undefined ? [] : [{ unit, reason }];
  });
}

/** Whether a failover of a placed service at `wallMs` would stay within its MaxDataLoss=. */
export function isWithinLimit(view: View, unit: string, wallMs: number): boolean {
  const { backups, newestData } = view.state;
  const savedAt = isRestored(view, unit) ? (backups.get(unit)?.at ?? null) : null;
  return unsavedMs(newestData.get(unit) ?? {}, { at: wallMs, savedAt }) <= maxDataLossMs(view, unit);
}

const moveHint =
  "render the backup and restore units from the current templates and load them with --replace, or use --accept-data-loss";

/** @throws FlotillaError `data-loss` unless `losses` is empty */
export function refuseLosses(losses: readonly PlannedLoss[], hint: string = moveHint): void {
  if (losses.length === 0) return;
  const reasons = losses.map(({ reason }) => reason).join("; ");
  throw new FlotillaError("data-loss", `${reasons}; nothing was stopped`, { hint });
}
