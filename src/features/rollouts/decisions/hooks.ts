import { statusOn } from "../../../core/leader/decisions/status.ts";
import type { Situation } from "../../../core/leader/situation.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";

export const hooks: DecisionHooks = {
  isUnverified: ({ trial }) => trial !== undefined,
  // During its rollout, a global unit keeps its former record on the machines whose turn has not come.
  recordOn: ({ units, heldBack }, unit, machine) => {
    const held = heldBack.get(unit);
    return held && held.generation === units.get(unit)?.generation && held.machines.includes(machine)
      ? held.record
      : undefined;
  },
  waivesAfter: (now, unit, awaited) => isLaterFailure(now, awaited, unit),
};

/** Whether a job has failed with a definition that is newer than the unit's. The previous release must still be able to fail over. */
function isLaterFailure(now: Pick<Situation, "view" | "machines">, job: string, unit: string): boolean {
  const { units, placements } = now.view.state;
  const isOlder = (units.get(unit)?.revision?.at ?? 0) < (units.get(job)?.completedUntil ?? 0);
  return isOlder && statusOn(now, job, placements.get(job)?.machine).state === "failed";
}
