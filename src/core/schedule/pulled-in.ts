// A unit *pulls in* the units that systemd starts for it: those that it requires, wants or activates, and its handlers.
// Unlike the relations of the catalog, these include implicit instances.

import { isPart, type Unit } from "../unit/unit.ts";
import type { Catalog } from "./catalog.ts";
import { implicitInstances, implicitInstancesOf } from "./implicit-instances.ts";

export const definitionOf = (catalog: Catalog, name: string): Unit | undefined =>
  catalog.get(name) ?? implicitInstances(catalog).get(name)?.unit;

/** The units that systemd starts together with `name`. A generated unit is left to its owner. */
export function dependenciesOf(catalog: Catalog, name: string): string[] {
  const { wants = [], requires = [] } = definitionOf(catalog, name) ?? {};
  const all = [
    ...catalog.requirements(name),
    ...requires,
    ...wants,
    ...catalog.installedIn(name, "wantedBy"),
  ];

  return all.filter((other) => !isPart(other) && definitionOf(catalog, other));
}

export const pulledInBy = (catalog: Catalog, name: string): string[] => [
  ...dependenciesOf(catalog, name),
  ...catalog.triggered(name),
  ...catalog.named(name),
  ...implicitInstancesOf(catalog, name),
];

/** The units that pull in `name`. */
export function usersOf(catalog: Catalog, name: string): string[] {
  const instances = implicitInstances(catalog);
  const naming = [...instances.values()].filter(
    ({ unit }) => unit.requires.includes(name) || unit.wants.includes(name),
  );

  return [
    ...catalog.wanters(name),
    ...catalog.namers(name),
    ...(instances.get(name)?.owners ?? []),
    ...naming.map(({ unit }) => unit.name),
  ];
}
