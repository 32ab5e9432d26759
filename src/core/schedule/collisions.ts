// A unit can claim something that a machine has only once, such as a port. This file finds the units whose claims
// overlap on a machine. `takenClaims` tells constraint.ts which of them keep a unit away, and `collisionsOf` lists
// those that share a machine nevertheless. ../unit/claim.ts defines claims.

import type { HistoryEntry } from "../cluster/placement-history.ts";
import type { Desired, Enrolment, MachineRecord } from "../cluster/state.ts";
import { type Claim, commonPort, overlap } from "../unit/claim.ts";
import { formatPort } from "../unit/values.ts";
import { closureOf } from "./catalog.ts";
import { localData } from "./exclusive.ts";
import { admits, refuseGlobal } from "./fleet-rules.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import type { Refusal } from "./refusal.ts";
import { definitionOn, type View } from "./view.ts";
import { assignedMachine, isWanted } from "./wanted.ts";

export interface MachineCollision extends Collision {
  readonly machine: Enrolment;
  /** False if the units may work by taking turns. */
  readonly isCertain: boolean;
}

/** Parts of the state that a request is about to change. */
interface Assumptions {
  readonly desired?: ReadonlyMap<string, Desired>;
  readonly machines?: readonly Enrolment[];
}

/** The units that share a machine and a claim with this one. */
export function collisionsOf(view: View, name: string, assumed: Assumptions = {}): MachineCollision[] {
  const { catalog, state } = view;
  if (!catalog.get(name)?.claims.length) return [];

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
        .map((collision) => ({
          ...collision,
          machine,
          isCertain: isCertain(view, name, collision, assumed),
        })),
    );
}

// A claim only keeps other units from arriving. No unit leaves because of it, since earlier releases placed such units side by
// side, and they may work by binding different addresses.

/** Another unit with an overlapping claim. */
interface Collision {
  readonly unit: string;
  readonly option: string;
  /** The title of what both need. */
  readonly claim: string;
  /** If that is a port: `80` or `53/udp`. */
  readonly port: string | undefined;
  /** Whether both units have Port=, which reserves the port even while they do not run. */
  readonly isReserved: boolean;
}

function isCertain(
  { catalog, state }: View,
  name: string,
  collision: Collision,
  { desired }: Assumptions = {},
): boolean {
  const isLaunched = (unit: string): boolean =>
    (desired?.get(unit) ?? state.units.get(unit)?.desired) === "launched";

  const keepsRunning = (unit: string): boolean =>
    !catalog.get(unit)?.runsOnce && closureOf(unit, catalog.requirers).some(isLaunched);

  return collision.isReserved || [name, collision.unit].every(keepsRunning);
}

/** Units that may take turns share a machine if both are jobs, or if the arriving one may run on no other. */
function isTolerated(view: View, name: string, machine: string, collision: Collision): boolean {
  if (isCertain(view, name, collision)) return false;

  const { catalog, state } = view;

  const isJob = (unit: string): boolean =>
    catalog.get(unit)?.runsOnce === true || [...catalog.wanters(unit)].some((one) => one.endsWith(".timer"));

  const rules = catalog.group(name).flatMap((unit) => catalog.get(unit)?.fleet ?? []);

  const isAlternative = (other: MachineRecord): boolean =>
    other.id !== machine && rules.every((rule) => admits(other, rule));

  return [name, collision.unit].every(isJob) || ![...state.machines.values()].some(isAlternative);
}

const claimsOn = (view: View, unit: string, machine: string): readonly Claim[] =>
  definitionOn(view, unit, machine)?.claims ?? view.lastClaims(unit);

/** The units among `others` that would use something on this machine that `name` claims. */
function collisionsWith(view: View, name: string, machine: string, others: Iterable<string>): Collision[] {
  const own = claimsOn(view, name, machine);

  const firstCollision = (unit: string): Collision | undefined => {
    let found: Collision | undefined;
    for (const taken of claimsOn(view, unit, machine)) {
      for (const claim of own) {
        if (!overlap(claim, taken)) continue;

        const common = commonPort(claim, taken);
        if (common && anyFeature((hooks) => hooks.canSharePort?.(view, name, unit, common))) continue;

        const port = common && formatPort(common);
        const isReserved = claim.option === "Port=" && taken.option === "Port=";
        if (!found || (isReserved && !found.isReserved)) {
          found = {
            unit,
            option: claim.option,
            claim: port ? `port ${port}` : claim.title,
            port,
            isReserved,
          };
        }
      }
    }

    return found;
  };

  return [...others]
    .flatMap((unit) => firstCollision(unit) ?? [])
    .filter(({ unit }) => !belongTogether(view, name, unit));
}

/** Whether a refusal of these units lasts only while another unit holds one of their claims. */
export const isClaimRefusal = (
  { catalog }: View,
  units: readonly string[],
  { constraint }: Refusal,
): boolean => units.some((unit) => catalog.get(unit)?.claims.some(({ option }) => option === constraint));

/** Units that cannot be separated, such as a socket and its service, may declare the same port. */
function belongTogether({ catalog }: View, one: string, other: string): boolean {
  const needs = (unit: string, needed: string): boolean =>
    catalog.requirements(unit).has(needed) ||
    catalog.triggered(unit).has(needed) ||
    catalog.get(unit)?.fleet.machineOf.includes(needed) === true;

  return catalog.group(one).includes(other) || needs(one, other) || needs(other, one);
}

/** Why a unit cannot have its claims on a machine. `isLoaded` tells whether a global unit is loaded there. */
export function takenClaims(
  view: View,
  name: string,
  machine: string,
  isLoaded: (global: string) => boolean,
): Collision[] {
  const { catalog, state } = view;
  const claims = catalog.get(name)?.claims ?? [];
  if (claims.length === 0 || view.homeOf(name) === machine) return [];

  const isReturning = isBoundTo(view, name, machine);
  const isMoving = (unit: string): boolean => state.moves.get(unit) === machine;

  // A unit without a machine does not wait for a move that may still be abandoned.
  const isArriving = (unit: string): boolean =>
    isMoving(unit) || (state.placements.has(name) && view.preparing.get(unit) === machine);

  const isAwaited = (unit: string): boolean =>
    isBoundTo(view, unit, machine) && (isWanted(view, unit) || assignedMachine(view, unit) !== undefined);

  // Two units that both have precedence must not wait for each other.
  const hasPrecedence = isReturning || isMoving(name);
  const claimants = (hasPrecedence ? [] : claims)
    .flatMap(catalog.claimants)
    .filter((unit) => unit !== name && (isArriving(unit) || isAwaited(unit)));

  const others = new Set([...view.placedOn(machine), ...catalog.globals, ...claimants]);
  return collisionsWith(view, name, machine, others)
    .filter(({ unit }) => !catalog.globals.has(unit) || isLoaded(unit))
    .filter((collision) => !isTolerated(view, name, machine, collision))
    .filter(({ unit }) => !isReturning || !haveShared(view, name, unit, machine));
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

  const overlaps = (entry: HistoryEntry): boolean =>
    last !== undefined && entry.machine === machine && entry.since < endOf(last) && last.since < endOf(entry);

  return catalog.globals.has(other) || (state.stays.get(other) ?? []).some(overlaps);
}
