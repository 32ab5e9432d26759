// What follows from the units alone, before a machine is chosen: which are wanted, what they need, and which other units a
// request affects.

import type { CommandOf } from "../cluster/command.ts";
import { isPart, ownedBy, type Unit } from "../unit/unit.ts";
import { closureOf } from "./catalog.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import { type ImplicitInstance, implicitInstances, implicitInstancesOf } from "./implicit-instances.ts";
import type { View } from "./view.ts";

/** Whether a unit must be on a machine, because it or a unit that needs it is loaded or launched. False for a template. */
export function isWanted(view: View, name: string): boolean {
  if (view.catalog.get(name)?.isTemplate) return false;
  const isDesired = (unit: string) => (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive";
  return isDesired(name) || closureOf(name, view.catalog.wanters).some(isDesired);
}

/** A unit's requirements and its MachineOf= peers. */
const followed = ({ catalog }: View, name: string): string[] => [
  ...catalog.requirements(name),
  ...(catalog.get(name)?.fleet.machineOf ?? []),
];

const starters = ["socket", "timer", "path", "automount"];

/** What a unit needs on its machine, itself included. A target does not need what it wants. */
export function needsOf(view: View, name: string): string[] {
  const isStarter = (unit: string) => starters.includes(view.catalog.get(unit)?.type ?? "");
  return closureOf(name, (unit) => [
    ...followed(view, unit),
    ...(isStarter(unit) ? view.catalog.triggered(unit) : []),
  ]);
}

/**
 * Describes a missing MachineOf= peer. As in fleet, a peer counts only while it is wanted. If it is destroyed or unloaded,
 * the unit leaves its machine, and so does every unit that follows or requires it.
 */
export function missingPeer(view: View, name: string): string | undefined {
  for (const unit of closureOf(name, (one) => followed(view, one))) {
    for (const peer of view.catalog.get(unit)?.fleet.machineOf ?? []) {
      const known = view.catalog.get(peer);
      if (!known) return `${unit} must run with ${peer}, which does not exist in the cluster`;
      if (known.isTemplate) return `${unit} must run with ${peer}, which is a template and is never placed`;
      if (!isWanted(view, peer)) return `${unit} must run with ${peer}, which is neither loaded nor started`;
    }
  }

  return undefined;
}

/** The only machine on which a unit may be placed, if a feature has assigned one. */
export const assignedMachine = (view: View, unit: string): string | undefined =>
  firstAnswer((hooks) => hooks.assignedMachine?.(view, unit));

/** Whether the group of these units can run on no other machine. */
export const isAssignedTo = (view: View, [unit = ""]: readonly string[], machine: string): boolean =>
  view.catalog.group(unit).some((member) => assignedMachine(view, member) === machine);

/**
 * The units that stop before `name` on `machine` if both are stopped: those ordered after it by [X-Flotilla] After= on any
 * machine, and by systemd's own options on the same machine. Units in a cycle are unordered.
 */
export function stopsBefore(view: View, name: string, machine: string): string[] {
  const { catalog, state } = view;
  if (!state.units.has(name)) return [...(state.placements.get(name)?.stopsAfter ?? [])];

  const isSomewhere = (other: string) => catalog.globals.has(other) || state.placements.has(other);

  const isHere = (other: string) =>
    catalog.globals.has(other) || state.placements.get(other)?.machine === machine;

  const after = new Set([...catalog.followers(name), ...[...catalog.successors(name)].filter(isHere)]);
  const allAfter = (unit: string) => [...catalog.followers(unit), ...catalog.successors(unit)];
  return [...after].filter(
    (other) => other !== name && isSomewhere(other) && !closureOf(other, allAfter).includes(name),
  );
}

/** The machine on which a unit is installed ahead of its placement: the target of its move or of its possible failover. */
export function nextMachineOf(view: View, unit: string): string | undefined {
  const { preparing, failoverTargets } = view;
  return destinationOf(view, unit) ?? preparing.get(unit) ?? failoverTargets.get(unit);
}

/** The target of a committed move, unless the unit is no longer wanted. */
function destinationOf(view: View, unit: string): string | undefined {
  const to = view.state.moves.get(unit);
  return to !== undefined && isWanted(view, unit) ? to : undefined;
}

/** The target of a unit's planned move, until the unit is verified there. */
export const movingTo = (view: View, unit: string): string | undefined =>
  destinationOf(view, unit) ?? view.arriving.get(unit);

/** The units for which `nextMachineOf` names a machine. */
export const unitsWithNextMachine = ({ state, preparing, failoverTargets }: View): string[] => [
  ...new Set([...state.moves.keys(), ...preparing.keys(), ...failoverTargets.keys()]),
];

/**
 * The template whose instances systemd starts for connections to this socket (Accept=yes), if the cluster has it. Such a
 * template has no placement: its files are wherever the socket is.
 */
export function spawnedBy({ catalog }: View, socket: string): string | undefined {
  return catalog.get(socket)?.triggers.find((name) => catalog.get(name)?.isTemplate);
}

/** The socket on this machine that needs the files of a template. */
export function spawnerOn(view: View, template: string, machine: string): string | undefined {
  const boot = view.state.machines.get(machine)?.bootId;
  return view.catalog.spawners(template).find((socket) => {
    const placement = view.state.placements.get(socket);
    const isHere = placement?.machine === machine && placement.bootId === boot;
    return isHere && isWanted(view, socket) && missingPeer(view, socket) === undefined;
  });
}

/** The templates and implicit instances that may have to be installed on a machine. They have no placement. */
export const templatesOn = (view: View, machine: string): string[] => [
  ...new Set([
    ...[...view.placedOn(machine)].flatMap((unit) => spawnedBy(view, unit) ?? []),
    ...[...view.placedOn(machine), ...view.catalog.globals].flatMap((unit) =>
      implicitInstancesOf(view.catalog, unit),
    ),
  ]),
];

export const storedUnits = ({ state, catalog }: View): Unit[] =>
  [...state.units.keys()].flatMap((name) => catalog.get(name) ?? []);

/** The owner of each unit that is generated for one of these. */
export const ownersOfParts = (units: readonly Unit[]): Map<string, string> =>
  new Map(units.flatMap((unit) => ownedBy(unit).map((part) => [part, unit.name] as const)));

/** These units with their parts: they start, stop and are destroyed together. */
export const withParts = ({ catalog, state }: View, names: readonly string[]): string[] => {
  const named = new Set(names);
  const parts = names.flatMap((name) => ownedBy(catalog.get(name)));
  return [...names, ...parts.filter((part) => state.units.has(part) && !named.has(part))];
};

/** Generated units whose owner no longer exists or no longer needs them. */
export function orphans(view: View): string[] {
  const needsOwner = (name: string): boolean => !anyFeature((hooks) => hooks.hasNoOwner?.(name));
  const parts = [...view.state.units.keys()].filter((name) => isPart(name) && needsOwner(name));
  const owners = ownersOfParts(parts.length === 0 ? [] : storedUnits(view));
  return parts.filter((part) => !owners.has(part));
}

/**
 * The unit and those that its restart reaches because they require it. systemd does not pass a restart on through a job that
 * has ended. It does pass on the stop with which the restart of an exclusive unit begins.
 */
export function restartedWith({ state, catalog }: View, name: string): string[] {
  const isStopped = state.placements.get(name)?.exclusive === true;

  return closureOf(name, (unit) =>
    unit === name || isStopped || !catalog.get(unit)?.runsOnce ? catalog.requirers(unit) : [],
  );
}

/** These units and the launched ones that systemd stops with them, without units that are not placed. */
export function withUsers(view: View, names: readonly string[]): string[] {
  const { state } = view;
  const isLaunched = (name: string) => state.units.get(name)?.desired === "launched";
  const users = names.flatMap((name) => restartedWith(view, name)).filter(isLaunched);
  return [...new Set([...names, ...users])].filter((name) => state.placements.has(name));
}

/**
 * Those of these implicit instances that may outlive their definition on a machine that is cut off. Like former global
 * units, they are recorded as unfenced copies, so that no exclusive unit of that name starts meanwhile (lease.md, rule 15).
 * Most are handlers that do not run, and recording those while all machines answer would only fill the log.
 */
export function possibleStrays({ state }: View, instances: readonly ImplicitInstance[]): string[] {
  const areAllUp = [...state.machines.values()].every(({ status }) => status === "up");

  return instances.filter(({ unit }) => !(areAllUp && unit.runsOnce)).map(({ unit }) => unit.name);
}

/** The command to destroy units. It includes their stop order, which cannot be derived once their files are gone. */
export function destroyCommand(view: View, given: readonly string[]): CommandOf<"destroy"> {
  const names = withParts(view, given);

  const isOrphaned = ({ template, owners }: ImplicitInstance): boolean =>
    names.includes(template) || owners.every((owner) => names.includes(owner));

  const wereGlobal = [
    ...names.filter((name) => view.catalog.globals.has(name)),
    ...possibleStrays(view, [...implicitInstances(view.catalog).values()].filter(isOrphaned)),
  ];

  const entries = names.flatMap((name) => {
    const machine = view.state.placements.get(name)?.machine;
    if (machine === undefined) return [];

    const first = stopsBefore(view, name, machine).filter((other) => names.includes(other));
    return first.length > 0 ? [[name, first] as const] : [];
  });

  return {
    kind: "destroy",
    names,
    wereGlobal,
    ...(entries.length > 0 ? { stopsAfter: Object.fromEntries(entries) } : {}),
  };
}
