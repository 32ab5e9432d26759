import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import { hasPrimaryHook, primaryUnitOf, templateOfPrimaryUnit } from "../options.ts";
import { assignedInGroup, assignedMachineOf, primaryHasLeft, refuseAssignment } from "./assignments.ts";

declare module "../../../core/leader/decisions/status.ts" {
  interface Checks {
    readonly replicaSets?: { statusOf(unit: string): { readonly role: string } | undefined };
  }
}

export const hooks: DecisionHooks = {
  hasNoOwner: (name) => templateOfPrimaryUnit(name) !== undefined,
  hasOwnFencing: ({ flotilla }) => flotilla.primary?.fencing === "standbys",
  checkAssignment: (view, unit, machine, refuse) => {
    const elsewhere = refuseAssignment(view, unit, machine);
    if (elsewhere !== undefined) refuse("PrimaryHook=", elsewhere);
  },
  assignedMachine: assignedMachineOf,
  whyEvicted: (view, unit, machine) => {
    for (const member of assignedInGroup(view.catalog, unit)) {
      const why = primaryHasLeft(view, member, machine);
      if (why !== undefined) return why;
    }
    return undefined;
  },
  moveHint: ({ flotilla }) => flotilla.primary && "to change the primary, run flotillactl switchover",
  // The template of a replica set stands for its primary.
  resolveAfter: ({ name, isTemplate, text }) =>
    isTemplate && hasPrimaryHook(text) ? primaryUnitOf(name) : undefined,
  roleOf: ({ replicaSets }, unit) => replicaSets?.statusOf(unit)?.role,
};
