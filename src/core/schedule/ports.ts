// Port= reserves a port on the unit's machine. The reservation only keeps other units from arriving: no unit leaves because
// of it, since earlier releases placed such units side by side, and they may work by binding different addresses.

import type { HistoryEntry } from "../cluster/placement-history.ts";
import { formatPort, type NamedPort } from "../unit/values.ts";
import { localData } from "./exclusive.ts";
import { firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";
import { definitionOn } from "./view.ts";
import { assignedMachine, isWanted } from "./wanted.ts";

/** Another unit that declares the same port, written as `80` or `53/udp`. */
export interface Collision {
  readonly unit: string;
  readonly port: string;
}

const portsOn = (view: View, unit: string, machine: string): readonly NamedPort[] =>
  definitionOn(view, unit, machine)?.flotilla.ports ?? view.lastPorts(unit);

/** The units among `others` that would use a port of `name` on this machine. */
export function collisionsWith(
  view: View,
  name: string,
  machine: string,
  others: Iterable<string>,
): Collision[] {
  const own = portsOn(view, name, machine).map(formatPort);
  return [...others].flatMap((unit) => {
    const ports = portsOn(view, unit, machine).map(formatPort);
    const port = ports.find((one) => own.includes(one));
    return port === undefined || belongTogether(view, name, unit) ? [] : { unit, port };
  });
}

/** Units that cannot be separated, such as a socket and its service, may declare the same port. */
function belongTogether({ catalog }: View, one: string, other: string): boolean {
  const needs = (unit: string, needed: string): boolean =>
    catalog.requirements(unit).has(needed) ||
    catalog.triggered(unit).has(needed) ||
    catalog.get(unit)?.fleet.machineOf.includes(needed) === true;
  return catalog.group(one).includes(other) || needs(one, other) || needs(other, one);
}

/** Why a unit cannot have its ports on a machine. `isLoaded` tells whether a global unit is there. */
export function refusePorts(
  view: View,
  name: string,
  machine: string,
  isLoaded: (global: string) => boolean,
): string[] {
  const { catalog, state } = view;
  const ports = catalog.get(name)?.flotilla.ports ?? [];
  if (ports.length === 0 || view.homeOf(name) === machine) return [];
  const isReturning = isBoundTo(view, name, machine);
  const isMoving = (unit: string): boolean => state.moves.get(unit) === machine;
  // A unit without a machine does not wait for a move that may still be abandoned.
  const isArriving = (unit: string): boolean =>
    isMoving(unit) || (state.placements.has(name) && view.preparing.get(unit) === machine);
  const isAwaited = (unit: string): boolean =>
    isBoundTo(view, unit, machine) && (isWanted(view, unit) || assignedMachine(view, unit) !== undefined);
  // Two units that both have a claim must not wait for each other.
  const hasClaim = isReturning || isMoving(name);
  const claimants = (hasClaim ? [] : ports)
    .flatMap((port) => [...catalog.portUsers(port)])
    .filter((unit) => isArriving(unit) || isAwaited(unit));
  const others = new Set([...view.placedOn(machine), ...catalog.globals, ...claimants]);
  return collisionsWith(view, name, machine, others)
    .filter(({ unit }) => !catalog.globals.has(unit) || isLoaded(unit))
    .filter(({ unit }) => !isReturning || !haveShared(view, name, unit, machine))
    .map(({ unit, port }) => `${name} needs port ${port}, which ${unit} uses`);
}

/** Whether a unit last ran on this machine, and has its data there or may run nowhere else. */
function isBoundTo(view: View, unit: string, machine: string): boolean {
  const { catalog, state } = view;
  if (state.stays.get(unit)?.at(-1)?.machine !== machine) return false;
  const isBinding = (member: string): boolean =>
    [
      assignedMachine(view, member),
      catalog.get(member)?.fleet.machineId,
      firstAnswer((hooks) => hooks.dataMachine?.(view, member)),
    ].includes(machine);
  return (
    catalog.group(unit).some(isBinding) || localData(view, [unit]).some((data) => data.machine === machine)
  );
}

/** Whether `other` was on the machine during the last placement of `name`. A global unit has no history, and counts. */
function haveShared({ state, catalog }: View, name: string, other: string, machine: string): boolean {
  const last = state.stays.get(name)?.at(-1);
  const endOf = ({ left }: HistoryEntry): number => left?.at ?? Number.POSITIVE_INFINITY;
  const overlaps = (stay: HistoryEntry): boolean =>
    last !== undefined && stay.machine === machine && stay.since < endOf(last) && last.since < endOf(stay);
  return catalog.globals.has(other) || (state.stays.get(other) ?? []).some(overlaps);
}
