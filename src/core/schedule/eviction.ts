// A unit can cease to fit the machine on which it was placed. `reasonToLeave` applies the lasting rules to such a unit,
// and decides whether it must go. constraint.ts has the rules for its arrival elsewhere.

import type { MachineRecord } from "../cluster/state.ts";
import { templateOf } from "../unit/name.ts";
import type { Unit } from "../unit/unit.ts";
import { groupFilter } from "./catalog.ts";
import { refusals } from "./constraint.ts";
import { conflicts, possibleRivals, unmatchedMetadata } from "./fleet-rules.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import { isUnverified, type View } from "./view.ts";
import { isWanted, missingPeer, needsOf } from "./wanted.ts";

/**
 * Why a placed unit must leave its machine. As in fleet, constraints also apply after placement, when the machine's
 * metadata or the unit's definition changes. If two units come to conflict, the one that was placed later leaves.
 */
export function reasonToLeave(view: View, name: string, machine: MachineRecord): string | undefined {
  const group = view.catalog.group(name);
  const evicted = firstAnswer((hooks) => hooks.whyEvicted?.(view, name, machine.id));
  if (evicted !== undefined) return evicted;

  for (const member of constrainedInGroup(view.catalog, name)) {
    const why = whyUnfit(view, member, group, machine);
    if (why !== undefined && evicts(view, member, name, machine)) return why;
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
 * Whether `name` must leave because `unfit`, a unit of its group, violates a constraint there. It must if it needs that
 * unit, or if the whole group can run elsewhere. A unit that is not wanted, or a follower that fits nowhere, evicts
 * nothing.
 */
function evicts(view: View, unfit: string, name: string, machine: MachineRecord): boolean {
  const isToBePlaced = (unit: string) => isWanted(view, unit) && missingPeer(view, unit) === undefined;
  if (!isToBePlaced(unfit)) return false;

  const isHere = view.state.placements.get(unfit)?.machine === machine.id;
  if (isHere && needsOf(view, name).includes(unfit)) return true;

  const takes = (units: readonly string[]) => (other: MachineRecord) =>
    other.id !== machine.id && refusals(view, units, other).length === 0;

  // The unit alone is checked first, which is cheaper: there may be a hundred units, and as many machines.
  const able = [...view.state.machines.values()].filter(takes([unfit]));
  return able.length > 0 && able.some(takes(view.catalog.group(name).filter(isToBePlaced)));
}

function earlierRival(
  view: View,
  name: string,
  group: readonly string[],
  machine: string,
): string | undefined {
  const unit = view.catalog.get(name);
  if (!unit) return undefined;

  // A unit without a placement counts as later than all placed units.
  const generation = view.state.placements.get(name)?.generation ?? Number.POSITIVE_INFINITY;
  return [...possibleRivals(view, unit, machine)].find(
    (other) =>
      other !== name &&
      (view.state.placements.get(other)?.generation ?? generation) < generation &&
      conflicts(view, unit, other) &&
      !group.includes(other),
  );
}
