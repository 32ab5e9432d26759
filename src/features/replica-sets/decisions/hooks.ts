// The scheduler may not move the units of a replica set freely. An instance belongs on the machine that has its disk,
// and the primary unit, which carries the set's addresses and backups, belongs beside the primary. This file gives
// these rules to the core.

import { isBeingRemoved } from "../../../core/cluster/machines.ts";
import { groupFilter } from "../../../core/schedule/catalog.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import {
  instancesOf,
  primaryUnitOf,
  singleServiceOf,
  templateOfPrimaryUnit,
} from "../../datasets/options/replica-set.ts";
import { machineOfPrimary } from "../../datasets/state/replica-set.ts";
import { hasPrimaryHook } from "../options.ts";

/** The template of the replica set that has this instance or primary unit. */
export const replicaSetOf = ({ catalog }: Pick<View, "catalog">, unit: string): string | undefined =>
  catalog.get(unit)?.flotilla.primary?.template ?? templateOfPrimaryUnit(unit);

/** The instances and primary units in a unit's group. Such a group is never moved: the replica set decides where it runs. */
export const assignedInGroup = groupFilter(
  ({ name, flotilla }) => flotilla.primary !== undefined || templateOfPrimaryUnit(name) !== undefined,
);

/** The only machine on which an instance or a primary unit may be placed; undefined if that is open, or it is another unit. */
export function assignedMachineOf(view: View, unit: string): string | undefined {
  const { replicaSets, machines, newestData } = view.state;
  const template = replicaSetOf(view, unit);
  if (template === undefined) return undefined;

  const set = replicaSets.get(template);
  if (templateOfPrimaryUnit(unit)) return machineOfPrimary(set);

  const assignment = set?.seats[unit];

  // The first instance takes over the data of a single server.
  if (!assignment) {
    return unit === instancesOf(template)[0] ? newestData.get(singleServiceOf(template))?.machine : undefined;
  }

  const isRemoved = machines.get(assignment.machine)?.isRemoving !== false;

  // Without a primary, the disk may be the only one that has some acknowledged writes.
  const isReplaceable = set.data === null || (set.phase === "active" && set.primary !== unit);
  return isRemoved && isReplaceable ? undefined : assignment.machine;
}

/** Why a machine cannot take an instance or a primary unit; undefined if it can, or for any other unit. */
export function refuseAssignment(view: View, unit: string, machine: string): string | undefined {
  const template = replicaSetOf(view, unit);
  if (template === undefined) return undefined;

  const own = assignedMachineOf(view, unit);
  if (templateOfPrimaryUnit(unit)) {
    if (view.state.replicaSets.get(template)?.phase !== "active") return `${template} has no primary`;
    return own === machine ? undefined : `the primary is on machine ${own}; use flotillactl switchover`;
  }

  if (own !== undefined) {
    return own === machine
      ? undefined
      : `${unit} stays with its data on machine ${own} until that machine is removed`;
  }

  const sibling = instancesOf(template).find(
    (other) => other !== unit && [assignedMachineOf(view, other), view.homeOf(other)].includes(machine),
  );
  return sibling && `${sibling} is on this machine`;
}

/** Why a primary unit must leave a machine. It stays during an election, which may confirm the same primary. */
export function primaryHasLeft({ state }: View, unit: string, machine: string): string | undefined {
  const template = templateOfPrimaryUnit(unit);
  if (template === undefined || machineOfPrimary(state.replicaSets.get(template)) === machine) {
    return undefined;
  }

  return `the primary of ${template} is on another machine`;
}

/** Whether a drain waits for this unit. A standby stays with its disk and keeps running, and so do the units tied to it. */
export function mustLeave({ catalog }: View, unit: string): boolean {
  return assignedInGroup(catalog, unit).every((member) => templateOfPrimaryUnit(member) !== undefined);
}

/** A running replica set with an instance on this machine whose primary is still here, or is being elected. */
export function switchingOver({ state }: View, machine: string): string | undefined {
  return [...state.replicaSets].find(
    ([template, set]) =>
      state.units.get(primaryUnitOf(template))?.desired === "launched" &&
      Object.values(set.seats).some((assignment) => assignment.machine === machine) &&
      (set.phase !== "active" || machineOfPrimary(set) === machine),
  )?.[0];
}

declare module "../../../core/leader/decisions/status.ts" {
  interface Checks {
    readonly replicaSets?: { statusOf(unit: string): { readonly role: string } | undefined };
  }
}

/** A replica set can do without an instance's disk only if its other instances are complete and stay in the cluster. */
export function whyMachineIsNeeded({ state }: View, machine: string): string | undefined {
  for (const [template, { seats, data }] of state.replicaSets) {
    const [own] =
      Object.entries(seats).find(
        ([, assignment]) => assignment.machine === machine && !assignment.isJoining,
      ) ?? [];

    const isComplete = (unit: string): boolean => {
      const host = state.machines.get(seats[unit]?.machine ?? "");
      return seats[unit]?.isJoining === false && host !== undefined && !isBeingRemoved(host);
    };

    const lacking = instancesOf(template).find((unit) => unit !== own && !isComplete(unit));
    if (data !== null && own !== undefined && state.units.has(own) && lacking !== undefined) {
      return `${template} needs the data of ${own} until ${lacking} has caught up on a machine of the cluster`;
    }
  }

  return undefined;
}

export const hooks: DecisionHooks = {
  hasNoOwner: (name) => templateOfPrimaryUnit(name) !== undefined,
  hasOwnFencing: ({ flotilla }) => flotilla.primary?.fencing === "standbys",
  checkAssignment: (view, unit, machine, refuse) => {
    const elsewhere = refuseAssignment(view, unit, machine);
    if (elsewhere !== undefined) refuse("PrimaryHook=", elsewhere);
  },
  assignedMachine: assignedMachineOf,
  whyMachineIsNeeded,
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
