import { keepersInGroup, lastBackupBy } from "../../../features/datasets/decisions/last-backup.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted } from "../../schedule/wanted.ts";
import {
  describeFailedStart,
  isFailure,
  type StatusState,
  type UnitStatus,
  worstOf,
} from "../../unit/status.ts";

/** The progress of a moved group. `elsewhere`: it was placed on another machine. */
export type MoveProgress = Exclude<StatusState, "unknown"> | "elsewhere";

/** The unit that keeps a group from running there, and its problem. Units that only waited for another one come last. */
export function failureIn(
  statusOf: (unit: string) => UnitStatus,
  units: readonly string[],
): { readonly unit: string; readonly why: string } | undefined {
  const failures = units.flatMap((unit) => {
    const status = statusOf(unit);
    return isFailure(status) ? [{ unit, why: describeFailure(status) }] : [];
  });
  return failures.find(({ why }) => !why.includes('"dependency"')) ?? failures[0];
}

const describeFailure = (status: UnitStatus): string =>
  (status.code === "step-failed" && status.detail) || `the unit ${describeFailedStart(status)}`;

/** Judges a group of `units`. Those in `running` ran before the move, and have to run again unless somebody has stopped them. */
export function judgeMove(
  view: View,
  statusOf: (unit: string) => UnitStatus,
  {
    to,
    units,
    running,
  }: { readonly to: string; readonly units: readonly string[]; readonly running: readonly string[] },
): MoveProgress {
  const { moves, placements } = view.state;
  if (units.some((unit) => (moves.has(unit) || !placements.has(unit)) && isWanted(view, unit)))
    return "pending";
  if (units.some((unit) => placements.get(unit)?.machine !== to && isWanted(view, unit))) return "elsewhere";
  const statuses = running.filter((unit) => view.state.units.get(unit)?.desired === "launched").map(statusOf);
  if (statuses.some(isFailure)) return "failed";
  const { state = "ready" } = worstOf(statuses) ?? {};
  // No unit can leave an unreachable machine. If that is lost, the failover ends the move.
  return state === "unknown" ? "pending" : state;
}

/** The present step in the planned move of a unit's group, for people. */
export function describeStage(view: View, unit: string): string {
  const { placements, moves } = view.state;
  const isLeaving = (one: string) => placements.has(one) && moves.has(one);
  for (const one of keepersInGroup(view.catalog, unit).filter(isLeaving)) {
    const last = lastBackupBy(view, one, placements.get(one)?.machine ?? "");
    if (last?.isDue) return `${one} is taking the final snapshot of ${last.of}`;
  }
  const stopping = view.catalog
    .group(unit)
    .find((one) => isLeaving(one) && !view.catalog.get(one)?.flotilla.backup);
  return stopping === undefined ? "starting on the target machine" : `stopping ${stopping}`;
}
