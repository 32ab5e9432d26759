import type { Desired } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { ownedBy, type Unit } from "../../../core/unit/unit.ts";
import { isDerived } from "../../datasets/options/data.ts";

export const hooks: RequestHooks = {
  amend: (command, { leader, options: { replace, desired } }, changed) => {
    const onTrial = replace ? unitsOnTrial(leader, changed, desired) : [];
    return onTrial.length > 0 ? { ...command, onTrial } : command;
  },
  division: {
    // Verified units are rolled back together. That includes an unchanged one, as after a restart.
    inseparable: ({ onTrial = [] }) => onTrial,
    restrict: ({ onTrial = [], ...command }, isIncluded) =>
      onTrial.some(isIncluded) ? { ...command, onTrial: onTrial.filter(isIncluded) } : command,
  },
};

/**
 * The changed units that get their former contents back if they do not start: those that run, or are on trial already, and should
 * run on. There is no way back for a unit that becomes global or stops being global, nor for one that changes its volume or its
 * addresses, as its former parts are removed at once.
 */
function unitsOnTrial(
  { view, controllers }: Leader,
  changed: readonly Unit[],
  desired: Desired | undefined,
): string[] {
  const runsOn = (name: string, machine: string): boolean =>
    isRunning({ active: controllers.get(machine)?.units?.of(name).active });
  const isTried = ({ name, fleet, parts }: Unit): boolean => {
    const record = view.state.units.get(name);
    if (record?.desired !== "launched" || (desired ?? "launched") !== "launched") return false;
    const isGlobal = view.catalog.globals.has(name);
    if (isGlobal !== fleet.isGlobal) return false;
    if (view.catalog.get(name)?.parts.join() !== parts.join()) return false;
    // A rollback would leave the derived units with the new declaration.
    const derived = ownedBy(view.catalog.get(name)).filter(isDerived);
    if (derived.some((part) => changed.some((unit) => unit.name === part))) return false;
    if (record.trial !== undefined) return true;
    if (isGlobal) return [...view.state.machines.keys()].some((machine) => runsOn(name, machine));
    const placement = view.state.placements.get(name);
    return placement !== undefined && runsOn(name, placement.machine);
  };
  return changed.filter(isTried).map(({ name }) => name);
}
