// A move stops a whole group. If only a companion of the main service fails, such as a log shipper, that is not worth
// it. These rules find such units.

import { groupFilter } from "../../schedule/catalog.ts";
import { firstAnswer } from "../../schedule/hooks.ts";
import type { View } from "../../schedule/view.ts";
import { isPart } from "../../unit/unit.ts";
import type { Situation } from "./situation.ts";
import { statusOn } from "./status.ts";

/** Whether a user has launched this unit, and its process is meant to keep running. */
export const isLongRunning = ({ state, catalog }: View, name: string): boolean =>
  name.endsWith(".service") &&
  !isPart(name) &&
  !catalog.get(name)?.isOneshot &&
  state.units.get(name)?.desired === "launched";

const guestsInGroup = groupFilter(({ name, fleet }) => fleet.machineOf.length > 0 && !isPart(name));

/** The units that these guests name in MachineOf=. A move asks about every unit of a group. */
const hostsOf = new WeakMap<readonly string[], ReadonlySet<string>>();

function hasDependants({ catalog }: View, name: string): boolean {
  const guests = guestsInGroup(catalog, name);
  const hosts =
    hostsOf.get(guests) ?? new Set(guests.flatMap((one) => catalog.get(one)?.fleet.machineOf ?? []));
  hostsOf.set(guests, hosts);

  const others = [...catalog.wanters(name), ...catalog.followers(name), ...catalog.successors(name)];
  return hosts.has(name) || others.some((other) => !isPart(other));
}

/** Whether nothing depends on the unit, and a service that it accompanies runs on the machine or is about to. */
export function isDispensable(now: Situation, name: string, machine: string): boolean {
  const { view } = now;
  const unit = view.catalog.get(name);

  // Parts hold a unit's data and addresses.
  if (unit?.type !== "service" || unit.flotilla.ports.length + unit.parts.length > 0) return false;

  const services = firstAnswer((hooks) => hooks.sidecarOf?.(view, unit)) ?? [
    ...unit.fleet.machineOf,
    ...unit.wantedBy.filter((other) => unit.requires.includes(other)),
  ];

  const isAlive = (other: string): boolean =>
    isLongRunning(view, other) && !["failed", "completed"].includes(statusOn(now, other, machine).state);

  return services.some(isAlive) && !hasDependants(view, name);
}
