import { holderOf, isEmptied } from "../cluster/placements.ts";
import type { Desired, Enrolment, MachineRecord } from "../cluster/state.ts";
import { unfencedElsewhere } from "../cluster/unfenced-copies.ts";
import { hooksOf } from "../feature.ts";
import type { Reservation } from "../unit/flotilla.ts";
import { matchGlob } from "../unit/glob.ts";
import { parseUnitName } from "../unit/name.ts";
import type { Unit } from "../unit/unit.ts";
import { formatCpu, formatSize } from "../unit/values.ts";
import { closureOf } from "./catalog.ts";
import { isExclusive, resourcesOf } from "./exclusive.ts";
import { type Collision, collisionsWith, refusePorts } from "./ports.ts";
import { nothing, type View } from "./view.ts";
import { isAssignedTo, spawnedBy } from "./wanted.ts";

/** Why a machine cannot take a unit; `machine` is null where no machine could. */
export interface Refusal {
  readonly machine: string | null;
  /** The option or state that forbids it: `MachineMetadata=`, `Conflicts=`, `status`, ... */
  readonly constraint: string;
  readonly message: string;
}

export type Refuse = (constraint: string, message: string) => void;

/** Machines are tried in the order of their load, which changes. People get a fixed order. */
export function byMachine({ machine: a }: Refusal, { machine: b }: Refusal): number {
  return a === b ? 0 : (a ?? "") < (b ?? "") ? -1 : 1;
}

/** All reasons that keep `group` off `machine`; empty if it may run there. */
export function refusals(view: View, group: readonly string[], machine: MachineRecord): Refusal[] {
  const features = hooksOf("decisions");
  const found: Refusal[] = [];
  const refuse = (constraint: string, message: string) =>
    found.push({ machine: machine.id, constraint, message });

  if (machine.isRemoving) refuse("status", "the machine is being removed");
  else if (machine.status !== "up")
    // The recorded reason is that of the first failure, which may have been repaired since.
    refuse(
      "status",
      `the machine is ${machine.status}${machine.status === "draining" ? " (shutting down)" : ""}`,
    );
  const isReturning = () =>
    group.every((name) => view.state.moves.get(name) === machine.id) || isAssignedTo(view, group, machine.id);
  if (isEmptied(view.state, machine) && !isReturning())
    refuse("drain", machine.isDrained ? "the machine is drained" : "the machine is about to reboot");
  const tied = view.catalog.group(group[0] ?? "");
  const replacer = replacerOf(view, tied, machine.id);
  if (replacer) refuse("Replaces=", `${replacer} replaces ${group.join(", ")} on this machine`);
  const isLoaded = (global: string) => isGlobalLoadedOn(view, global, machine);
  for (const name of group) {
    const unit = view.catalog.get(name);
    if (!unit) continue;
    refuseExclusive(view, unit, machine, refuse);
    for (const hooks of features) hooks.checkAssignment?.(view, name, machine.id, refuse);
    for (const taken of refusePorts(view, name, machine.id, isLoaded)) refuse("Port=", taken);
    for (const hooks of features) hooks.checkUnit?.(view, name, machine.id, refuse);
    refuseByFleet(view, unit, machine, group, refuse);
    refuseByGlobals(view, unit, machine, refuse);
    const resources = resourcesOf(view.catalog, name);
    const isForeign = (unit: string, on: string) => on !== machine.id || !tied.includes(unit);
    const rival = holderOf(view.state, name, resources, (held) => isForeign(held.unit, held.machine));
    if (rival) refuse("What=", `${name} mounts a device that ${rival.unit} holds`);
  }
  for (const hooks of features) hooks.checkGroup?.(view, group, machine.id, refuse);
  refuseByCapacity(view, group, machine, refuse);
  return found;
}

/** Reasons that concern exclusive units only. Whether the unit is one is checked last, because that looks at its whole group. */
function refuseExclusive(view: View, unit: Unit, machine: MachineRecord, refuse: Refuse): void {
  const { name } = unit;
  const unfenced = unfencedBy(view, unit);
  const loose = unfencedElsewhere(view.state, name, machine.id);
  if (machine.isExclusiveCapable && !unfenced && !loose) return;
  if (!isExclusive(view.catalog, name)) return;
  if (!machine.isExclusiveCapable)
    refuse(
      "Exclusive=",
      `${name} is exclusive, but the machine lacks bash, flock or cgroup.kill, which fencing requires`,
    );
  if (unfenced) refuse("Exclusive=", `${name} is exclusive, but ${unfenced}`);
  if (loose)
    refuse(
      "takeover",
      `${name} may still be running on machine ${loose}, where it started before it became exclusive`,
    );
}

/** Why no fence could end the unit. */
function unfencedBy(view: View, { type, name }: Unit): string | undefined {
  if (type === "swap")
    return "swap space cannot be fenced: set Exclusive=no in [X-Flotilla], or remove its dependency on an exclusive unit";
  const template = spawnedBy(view, name);
  if (template === undefined) return undefined;
  return `the per-connection instances of ${template} cannot be fenced: set Accept=no`;
}

/** MachineID=, MachineMetadata= and Conflicts=, as fleet's manual has them. */
function refuseByFleet(
  view: View,
  unit: Unit,
  machine: MachineRecord,
  group: readonly string[],
  refuse: Refuse,
): void {
  const { machineId, metadata } = unit.fleet;
  if (machineId !== undefined && machineId !== machine.id)
    refuse("MachineID=", `${unit.name} requires machine ${machineId}`);
  const unmatched = unmatchedMetadata(metadata, machine.metadata);
  if (unmatched) refuse("MachineMetadata=", `${unit.name} requires ${unmatched}`);
  for (const rival of rivalsOn(view, unit, machine, group))
    refuse("Conflicts=", `${unit.name} conflicts with ${rival}`);
}

/** Units that conflict with this one: on the machine, placed or global, and those that are to come with it. */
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

/** Units on the machine that may conflict with this one. Without a Conflicts= of its own only few have to be checked. */
export function possibleRivals({ catalog, placedOn }: View, unit: Unit, machine: string): Iterable<string> {
  const here = placedOn(machine);
  return unit.fleet.conflicts.length > 0 ? here : [...catalog.withConflicts].filter((name) => here.has(name));
}

/** The global units that a unit needs have to be loaded on the machine. */
function refuseByGlobals(view: View, unit: Unit, machine: MachineRecord, refuse: Refuse): void {
  if (view.catalog.globals.size === 0) return;
  const needed = [...closureOf(unit.name, view.catalog.requirements), ...unit.fleet.machineOf];
  for (const name of new Set(needed))
    if (name !== unit.name && view.catalog.globals.has(name) && !isGlobalLoadedOn(view, name, machine))
      refuse("Requires=", `${unit.name} requires global unit ${name}, which is not loaded on this machine`);
}

/** fleet: the same key several times is OR, different keys are AND. */
export function unmatchedMetadata(
  wanted: readonly { readonly key: string; readonly value: string }[],
  given: Readonly<Record<string, string>>,
): string | undefined {
  for (const { key } of wanted) {
    const values = wanted.filter((pair) => pair.key === key).map((pair) => pair.value);
    if (!values.includes(given[key] ?? "")) return values.map((value) => `${key}=${value}`).join(" or ");
  }
  return undefined;
}

export function isGlobalLoadedOn(view: View, name: string, machine: Enrolment): boolean {
  if ((view.state.units.get(name)?.desired ?? "inactive") === "inactive") return false;
  // It was placed on one machine before it became global, and that placement needs a proof first.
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
 * The unit on this machine that makes a group leave it. As in fleet, two units that replace each other both stay. So do
 * several that replace each other in a circle: they would move from machine to machine forever.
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

/** It is enough that one of the two says so. */
export function conflicts(view: Pick<View, "catalog">, unit: Unit, other: string): boolean {
  const says = (patterns: readonly string[], name: string) =>
    patterns.some((pattern) => matchGlob(pattern, name));
  return says(unit.fleet.conflicts, other) || says(view.catalog.get(other)?.fleet.conflicts ?? [], unit.name);
}

/** MaxPerMachine=, Memory= and CPU=: whether a machine has room for all of the units that are to come. */
export function refuseByCapacity(
  view: View,
  units: readonly string[],
  machine: MachineRecord,
  refuse: Refuse,
): void {
  const coming = units.filter((unit) => !view.placedOn(machine.id).has(unit));
  for (const name of coming) {
    const max = view.catalog.get(name)?.flotilla.maxPerMachine;
    const template = templateOf(name);
    if (max === undefined || template === undefined) continue;
    const there = view.tally.instances(template, machine.id);
    const more = coming.filter((other) => templateOf(other) === template).length;
    if (there + more > max)
      refuse(
        "MaxPerMachine=",
        `${name} allows at most ${max} of ${template} per machine, and this machine has ${there}`,
      );
  }
  const needOf = (name: string) => view.catalog.get(name)?.flotilla.needs ?? nothing;
  const needs = coming.map((name) => ({ name, before: nothing, after: needOf(name) }));
  refuseGrowth(view, needs, machine, refuse);
}

/** A unit whose reservation changes. */
export interface Growth {
  readonly name: string;
  readonly before: Reservation;
  readonly after: Reservation;
}

/** Whether a machine has room for changed reservations. */
export function refuseGrowth(
  view: View,
  growths: readonly Growth[],
  machine: MachineRecord,
  refuse: Refuse,
): void {
  const reserved = view.tally.reserved(machine.id);
  const { capacity } = machine;
  const check = (
    option: string,
    key: keyof Reservation,
    total: number | undefined,
    format: (amount: number) => string,
  ): void => {
    const sum = (when: "before" | "after") => growths.reduce((sum, growth) => sum + growth[when][key], 0);
    const others = reserved[key] - sum("before");
    if (sum("after") <= sum("before")) return;
    const who = growths.filter(({ after }) => after[key] > 0).map(({ name }) => name);
    const wish = `${who.join(", ")} ${who.length > 1 ? "need" : "needs"} ${format(sum("after"))}`;
    if (total === undefined) refuse(option, `${wish}, but the machine's capacity is not known yet`);
    else if (others + sum("after") > total)
      refuse(option, `${wish}, but ${format(others)} of ${format(total)} is already reserved`);
  };
  check("Memory=", "memoryBytes", capacity?.memoryBytes, formatSize);
  check("CPU=", "cpuMilli", capacity ? capacity.cpus * 1000 : undefined, formatCpu);
}

export const templateOf = (name: string): string | undefined => parseUnitName(name).template;

export interface MachineCollision extends Collision {
  readonly machine: Enrolment;
}

/** Parts of the state that a request is about to change. */
export interface Assumptions {
  readonly desired?: ReadonlyMap<string, Desired>;
  readonly machines?: readonly Enrolment[];
}

/** The units that share a machine and a port with this one. */
export function collisionsOf(view: View, name: string, assumed: Assumptions = {}): MachineCollision[] {
  const { catalog, state } = view;
  if (!catalog.get(name)?.flotilla.ports.length) return [];
  const isOn = (unit: string, machine: Enrolment): boolean => {
    if (!catalog.globals.has(unit)) return view.homeOf(unit) === machine.id;
    const desired = assumed.desired?.get(unit) ?? state.units.get(unit)?.desired ?? "inactive";
    return desired !== "inactive" && refuseGlobal(view, unit, machine) === undefined;
  };
  return (assumed.machines ?? [...state.machines.values()])
    .filter((machine) => isOn(name, machine))
    .flatMap((machine) =>
      collisionsWith(view, name, machine.id, new Set([...view.placedOn(machine.id), ...catalog.globals]))
        .filter(({ unit }) => isOn(unit, machine))
        .map((collision) => ({ ...collision, machine })),
    );
}
