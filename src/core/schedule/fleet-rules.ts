// The options of [X-Fleet] say where a unit may run: MachineID=, MachineMetadata=, Conflicts=, Replaces= and Global=.
// This file evaluates them for one machine. constraint.ts uses the results before a unit is placed, and eviction.ts
// afterwards.
//
// A rival is a unit that cannot share a machine with the one in question.

import type { Enrolment, MachineRecord } from "../cluster/state.ts";
import { matchGlob } from "../unit/glob.ts";
import type { Unit } from "../unit/unit.ts";
import { closureOf, groupFilter } from "./catalog.ts";
import { type Refusal, type Refuse, witnessRefusal } from "./refusal.ts";
import type { View } from "./view.ts";

/** Whether a unit with these options could ever run on the machine. */
export const admits = (
  machine: Pick<Enrolment, "id" | "metadata" | "isWitness">,
  { machineId, metadata }: Pick<Unit["fleet"], "machineId" | "metadata">,
): boolean =>
  !machine.isWitness &&
  (machineId ?? machine.id) === machine.id &&
  !unmatchedMetadata(metadata, machine.metadata);

const constrainedInGroup = groupFilter(
  ({ fleet }) => fleet.machineId !== undefined || fleet.metadata.length > 0,
);

/** Whether the group of a unit could ever run on the machine. */
export const admitsGroup = ({ catalog }: View, name: string, machine: Enrolment): boolean =>
  [name, ...constrainedInGroup(catalog, name)]
    .flatMap((member) => catalog.get(member) ?? [])
    .every(({ fleet }) => admits(machine, fleet));

/** MachineID=, MachineMetadata= and Conflicts=, with fleet's semantics. */
export function refuseByFleet(
  view: View,
  unit: Unit,
  machine: MachineRecord,
  group: readonly string[],
  refuse: Refuse,
): void {
  const { machineId, metadata } = unit.fleet;
  if (machineId !== undefined && machineId !== machine.id) {
    refuse("MachineID=", `${unit.name} requires machine ${machineId}`);
  }

  const unmatched = unmatchedMetadata(metadata, machine.metadata);
  if (unmatched) refuse("MachineMetadata=", `${unit.name} requires ${unmatched}`);

  for (const rival of rivalsOn(view, unit, machine, group)) {
    refuse("Conflicts=", `${unit.name} conflicts with ${rival}`);
  }
}

/** The units that conflict with this one, among the machine's placed and global units and the group that is being placed. */
function rivalsOn(
  view: View,
  unit: Unit,
  machine: MachineRecord,
  group: readonly string[],
): ReadonlySet<string> {
  const { globals, withConflicts } = view.catalog;
  if (unit.fleet.conflicts.length + withConflicts.size === 0) return new Set();

  const isRival = (other: string) => other !== unit.name && conflicts(view, unit, other);
  const coming = unit.fleet.conflicts.length > 0 ? group : group.filter((other) => withConflicts.has(other));
  return new Set([
    ...[...possibleRivals(view, unit, machine.id)].filter(isRival),
    // The cheap check first: whether a global unit is loaded there depends on everything on the machine.
    ...[...globals].filter((other) => isRival(other) && isGlobalLoadedOn(view, other, machine)),
    ...coming.filter(isRival),
  ]);
}

/** Units on the machine that may conflict with this one. If it has no Conflicts=, only those that have one can. */
export function possibleRivals({ catalog, placedOn }: View, unit: Unit, machine: string): Iterable<string> {
  const here = placedOn(machine);
  return unit.fleet.conflicts.length > 0 ? here : [...catalog.withConflicts].filter((name) => here.has(name));
}

/** The global units that a unit needs have to be loaded on the machine. */
export function refuseByGlobals(view: View, unit: Unit, machine: MachineRecord, refuse: Refuse): void {
  if (view.catalog.globals.size === 0) return;

  const needed = [...closureOf(unit.name, view.catalog.requirements), ...unit.fleet.machineOf];
  for (const name of new Set(needed)) {
    if (name !== unit.name && view.catalog.globals.has(name) && !isGlobalLoadedOn(view, name, machine)) {
      refuse("Requires=", `${unit.name} requires global unit ${name}, which is not loaded on this machine`);
    }
  }
}

/** Describes the first unmet metadata requirement. As in fleet, one value of each key must match. */
export function unmatchedMetadata(
  wanted: readonly { readonly key: string; readonly value: string }[],
  given: Readonly<Record<string, string>>,
): string | undefined {
  const matched = new Set(wanted.filter(({ key, value }) => value === given[key]).map(({ key }) => key));
  const unmatched = wanted.find(({ key }) => !matched.has(key));
  return (
    unmatched &&
    wanted.flatMap(({ key, value }) => (key === unmatched.key ? `${key}=${value}` : [])).join(" or ")
  );
}

export function isGlobalLoadedOn(view: View, name: string, machine: Enrolment): boolean {
  if ((view.state.units.get(name)?.desired ?? "inactive") === "inactive") return false;

  // It was placed before it became global, and that placement must be released first.
  if (view.state.placements.has(name)) return false;
  return view.catalog.get(name) !== undefined && refuseGlobal(view, name, machine) === undefined;
}

/**
 * Why a global unit is not on a machine. It runs where its metadata fits and nothing conflicts with it. If two global units
 * conflict, the one whose name comes first runs, as in fleet: the same one on every machine.
 */
export function refuseGlobal(view: View, name: string, machine: Enrolment): Refusal | undefined {
  const unit = view.catalog.get(name);
  if (!unit) return undefined;
  if (machine.isWitness) return witnessRefusal(machine);

  const refusal = (constraint: string, message: string) => ({ machine: machine.id, constraint, message });
  const unmatched = unmatchedMetadata(unit.fleet.metadata, machine.metadata);
  if (unmatched) return refusal("MachineMetadata=", `${name} requires ${unmatched}`);

  const isRival = (other: string) => conflicts(view, unit, other);

  const isEarlierRival = (other: string) =>
    other < name && isRival(other) && isGlobalLoadedOn(view, other, machine);

  const rival =
    [...possibleRivals(view, unit, machine.id)].find(isRival) ??
    [...view.catalog.globals].find(isEarlierRival);
  return rival === undefined ? undefined : refusal("Conflicts=", `${name} conflicts with ${rival}`);
}

/**
 * The unit on this machine whose Replaces= evicts the group. As in fleet, two units that replace each other both remain. So
 * do the units of a longer cycle, which would otherwise move forever.
 */
export function replacerOf(view: View, group: readonly string[], machine: string): string | undefined {
  const patternsOf = (name: string) => view.catalog.get(name)?.fleet.replaces ?? [];

  const replaces = (one: string, other: string) =>
    patternsOf(one).some((pattern) => matchGlob(pattern, other));

  const isReplacedBy = (by: string, name: string) =>
    replaces(by, name) ||
    closureOf(by, (one) =>
      patternsOf(one).length === 0 ? [] : [...view.state.units.keys()].filter((unit) => replaces(one, unit)),
    ).includes(name);

  const here = view.placedOn(machine);
  return [...view.catalog.withConflicts].find(
    (other) =>
      here.has(other) &&
      patternsOf(other).length > 0 &&
      !group.includes(other) &&
      group.some((name) => replaces(other, name) && !isReplacedBy(name, other)),
  );
}

/** Two units conflict if either names the other. */
export function conflicts(view: Pick<View, "catalog">, unit: Unit, other: string): boolean {
  const matchesAny = (patterns: readonly string[], name: string) =>
    patterns.some((pattern) => matchGlob(pattern, name));

  return (
    matchesAny(unit.fleet.conflicts, other) ||
    matchesAny(view.catalog.get(other)?.fleet.conflicts ?? [], unit.name)
  );
}
