// What units ask for, before any machine is chosen: whether they are wanted, what they go with, and where they are headed.

import { closureOf } from "./catalog.ts";
import { firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";

/** Whether a unit has to be on a machine: somebody asked for it, or for a unit that needs it. Never true for a template. */
export function isWanted(view: View, name: string): boolean {
  if (view.catalog.get(name)?.isTemplate) return false;
  const isDesired = (unit: string) => (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive";
  return isDesired(name) || closureOf(name, view.catalog.wanters).some(isDesired);
}

/** The units that a unit goes with: what it requires, and its MachineOf= peers. */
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
 * Why a unit has nobody to go with. As in fleet, a MachineOf= peer counts only while it is to be on a machine. If the peer
 * is gone or unloaded, the unit leaves its machine, and so does every unit that follows or requires it.
 */
export function missingPeer(view: View, name: string): string | undefined {
  for (const unit of closureOf(name, (one) => followed(view, one)))
    for (const peer of view.catalog.get(unit)?.fleet.machineOf ?? []) {
      const known = view.catalog.get(peer);
      if (!known) return `${unit} must run with ${peer}, which does not exist in the cluster`;
      if (known.isTemplate) return `${unit} must run with ${peer}, which is a template and is never placed`;
      if (!isWanted(view, peer)) return `${unit} must run with ${peer}, which is neither loaded nor started`;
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
 * Units that stop before `name` on `machine` if both are stopped: those that come after it by [X-Flotilla] After=, wherever
 * they are, and on the same machine by systemd's own order. Units in a circle have no order.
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

/** The machine that has a unit's files although the unit is not placed there: it moves there, or may have to. */
export function nextMachineOf(view: View, unit: string): string | undefined {
  const { preparing, standby } = view;
  return destinationOf(view, unit) ?? preparing.get(unit) ?? standby.get(unit);
}

/** The target of a planned move. A unit that nothing wants any more goes nowhere, whatever was agreed on. */
function destinationOf(view: View, unit: string): string | undefined {
  const to = view.state.moves.get(unit);
  return to !== undefined && isWanted(view, unit) ? to : undefined;
}

/** The machine that a unit is on its way to by a planned move, until it has proven itself there. */
export const movingTo = (view: View, unit: string): string | undefined =>
  destinationOf(view, unit) ?? view.arriving.get(unit);

/** The units for which `nextMachineOf` names a machine. */
export const unitsWithNextMachine = ({ state, preparing, standby }: View): string[] => [
  ...new Set([...state.moves.keys(), ...preparing.keys(), ...standby.keys()]),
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

/** The templates of all sockets that are placed on a machine. */
export const templatesOn = (view: View, machine: string): string[] => [
  ...new Set([...view.placedOn(machine)].flatMap((unit) => spawnedBy(view, unit) ?? [])),
];
