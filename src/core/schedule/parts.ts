// The units that a request or a decision affects besides those that it names.

import type { CommandOf } from "../cluster/command.ts";
import { isPart, ownedBy, type Unit } from "../unit/unit.ts";
import { closureOf } from "./catalog.ts";
import { anyFeature } from "./hooks.ts";
import type { View } from "./view.ts";
import { stopsBefore } from "./wanted.ts";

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

/** Parts that no unit has any more. */
export function orphans(view: View): string[] {
  const needsOwner = (name: string): boolean => !anyFeature((hooks) => hooks.hasNoOwner?.(name));
  const parts = [...view.state.units.keys()].filter((name) => isPart(name) && needsOwner(name));
  const owners = ownersOfParts(parts.length === 0 ? [] : storedUnits(view));
  return parts.filter((part) => !owners.has(part));
}

/** These units and the launched ones that systemd stops with them, without units that are not placed. */
export function withUsers({ state, catalog }: View, names: readonly string[]): string[] {
  const isLaunched = (name: string) => state.units.get(name)?.desired === "launched";
  const users = names.flatMap((name) => closureOf(name, catalog.requirers)).filter(isLaunched);
  return [...new Set([...names, ...users])].filter((name) => state.placements.has(name));
}

/** The command to destroy units. It says which unit stops first, because their files are gone afterwards. */
export function destroyCommand(view: View, given: readonly string[]): CommandOf<"destroy"> {
  const names = withParts(view, given);
  const wereGlobal = names.filter((name) => view.catalog.globals.has(name));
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
