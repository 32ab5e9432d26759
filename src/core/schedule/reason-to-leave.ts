import type { MachineRecord } from "../cluster/state.ts";
import type { Unit } from "../unit/unit.ts";
import { groupFilter } from "./catalog.ts";
import { conflicts, possibleRivals, refusals, templateOf, unmatchedMetadata } from "./constraint.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";
import { isUnverified } from "./view.ts";
import { isWanted, missingPeer, needsOf } from "./wanted.ts";

/**
 * Why a unit may not stay where it is. As in fleet, constraints count for placed units too, whether the machine's metadata
 * or the unit's contents have changed. If two units have come to conflict, the later one leaves.
 */
export function reasonToLeave(view: View, name: string, machine: MachineRecord): string | undefined {
  const group = view.catalog.group(name);
  const evicted = firstAnswer((hooks) => hooks.whyEvicted?.(view, name, machine.id));
  if (evicted !== undefined) return evicted;
  for (const member of constrainedInGroup(view.catalog, name)) {
    const why = whyUnfit(view, member, group, machine);
    if (why !== undefined && drivesAway(view, member, name, machine)) return why;
  }
  return undefined;
}

/** The units for which `whyUnfit` can find a reason. */
const constrainedInGroup = groupFilter(
  (unit, catalog) =>
    unit.fleet.metadata.length + unit.fleet.conflicts.length > 0 ||
    unit.fleet.machineId !== undefined ||
    unit.flotilla.maxPerMachine !== undefined ||
    anyFeature((hooks) => hooks.lastingConstraint?.appliesTo(unit, catalog)) ||
    [...catalog.withConflicts].some((other) => conflicts({ catalog }, unit, other)),
);

function whyUnfit(
  view: View,
  name: string,
  group: readonly string[],
  machine: MachineRecord,
): string | undefined {
  const unit = view.catalog.get(name);
  if (!unit) return undefined;
  const { machineId, metadata } = unit.fleet;
  const unmatched = unmatchedMetadata(metadata, machine.metadata);
  if (unmatched !== undefined) return `the machine lacks ${unmatched}, which ${name} requires`;
  if (machineId !== undefined && machineId !== machine.id) return `${name} requires machine ${machineId}`;
  const violated = firstAnswer((hooks) => hooks.lastingConstraint?.whyViolated(view, name, machine.id));
  if (violated !== undefined) return violated;
  const rival = earlierRival(view, name, group, machine.id);
  return rival === undefined ? whySurplus(view, unit, machine.id) : `${name} conflicts with ${rival}`;
}

/** Only a new revision counts, so that an upgrade moves none of the instances that earlier releases left over the limit. */
function whySurplus(view: View, { name, hash, flotilla }: Unit, machine: string): string | undefined {
  const { units, placements } = view.state;
  const [max, record, template] = [flotilla.maxPerMachine, units.get(name), templateOf(name)];
  if (max === undefined || (record?.hash === hash && !isUnverified(view, name))) return undefined;
  const generation = placements.get(name)?.generation ?? Number.POSITIVE_INFINITY;
  const earlier = [...view.placedOn(machine)].filter(
    (other) =>
      templateOf(other) === template && (placements.get(other)?.generation ?? generation) < generation,
  );
  return earlier.length < max ? undefined : `${name} allows at most ${max} of ${template} per machine`;
}

/**
 * Whether `name` leaves a machine because `unfit`, a unit of its group, does not fit there: if `name` needs that unit, or if
 * the whole group can run elsewhere. A unit that nobody wants drives nobody away, nor does a follower that fits nowhere.
 */
function drivesAway(view: View, unfit: string, name: string, machine: MachineRecord): boolean {
  const isGoing = (unit: string) => isWanted(view, unit) && missingPeer(view, unit) === undefined;
  if (!isGoing(unfit)) return false;
  const isHere = view.state.placements.get(unfit)?.machine === machine.id;
  if (isHere && needsOf(view, name).includes(unfit)) return true;
  const takes = (units: readonly string[]) => (other: MachineRecord) =>
    other.id !== machine.id && refusals(view, units, other).length === 0;
  // The unit alone is checked first, which is cheaper: there may be a hundred units, and as many machines.
  const able = [...view.state.machines.values()].filter(takes([unfit]));
  return able.length > 0 && able.some(takes(view.catalog.group(name).filter(isGoing)));
}

function earlierRival(
  view: View,
  name: string,
  group: readonly string[],
  machine: string,
): string | undefined {
  const unit = view.catalog.get(name);
  if (!unit) return undefined;
  // A unit that has left already, or is still to come, is later than all that are there.
  const generation = view.state.placements.get(name)?.generation ?? Number.POSITIVE_INFINITY;
  return [...possibleRivals(view, unit, machine)].find(
    (other) =>
      other !== name &&
      (view.state.placements.get(other)?.generation ?? generation) < generation &&
      conflicts(view, unit, other) &&
      !group.includes(other),
  );
}
