import { keepersInGroup } from "../../schedule/group-filter.ts";
import { lastBackupBy } from "../../schedule/last-backup.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted } from "../../schedule/wanted.ts";
import type { MachineController } from "../machines/controller.ts";

/**
 * The progress of a moved group. `under-way`: moving, or starting on its new machine · `up` · `idle`: it was started and has
 * ended well · `failed` · `elsewhere`: it was placed on another machine.
 */
export type MoveProgress = "under-way" | "up" | "idle" | "failed" | "elsewhere";

/** How long each has to last until it counts, in milliseconds: a service that dies at once is active for a moment. */
export const holdsMs: Readonly<Record<MoveProgress, number>> = {
  "under-way": Number.POSITIVE_INFINITY,
  up: 1_000,
  idle: 2_000,
  failed: 200,
  elsewhere: 0,
};

/** The unit that keeps a group from running there, and its problem. Units that only waited for another one come last. */
export function failureIn(
  target: MachineController | undefined,
  units: readonly string[],
): { readonly unit: string; readonly why: string } | undefined {
  const failures = units.flatMap((unit) => {
    const { active, sub } = target?.units?.of(unit).state ?? {};
    const isRestarting =
      sub === "auto-restart" ? "the unit keeps failing and systemd restarts it" : undefined;
    const why = target?.unitProblem(unit) ?? (active === "failed" ? "the unit failed" : isRestarting);
    return why === undefined ? [] : [{ unit, why }];
  });
  return failures.find(({ why }) => !why.includes('"dependency"')) ?? failures[0];
}

/** Judges a group of `units`. Those in `running` ran before the move, and have to run again unless somebody has stopped them. */
export function judgeMove(
  view: View,
  target: MachineController | undefined,
  {
    to,
    units,
    running,
  }: { readonly to: string; readonly units: readonly string[]; readonly running: readonly string[] },
): MoveProgress {
  const { moves, placements } = view.state;
  if (units.some((unit) => (moves.has(unit) || !placements.has(unit)) && isWanted(view, unit)))
    return "under-way";
  if (units.some((unit) => placements.get(unit)?.machine !== to && isWanted(view, unit))) return "elsewhere";
  const isLaunched = (unit: string) => view.state.units.get(unit)?.desired === "launched";
  const states = running.filter(isLaunched).map((unit): MoveProgress => {
    const seen = target?.units?.of(unit);
    if (target?.unitProblem(unit) !== undefined) return "failed";
    if (seen?.started !== placements.get(unit)?.generation) return "under-way";
    if (seen?.active === "failed" || seen?.state?.sub === "auto-restart") return "failed";
    return seen?.active === "active" ? "up" : seen?.active === "inactive" ? "idle" : "under-way";
  });
  return (["failed", "under-way", "idle"] as const).find((state) => states.includes(state)) ?? "up";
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
