// Wants=, Upholds=, OnFailure= and OnSuccess= form no group, and systemd skips a unit that its machine lacks without
// failing anything. A migration or an alert would then be missed in silence. A wanted unit can also be
// launched by itself, as fleet's scripts do, so it draws a warning. Nothing else would start a handler, so that is refused.

import type { Catalog } from "../../schedule/catalog.ts";
import { instancesNamedBy } from "../../schedule/implicit-instances.ts";
import type { View } from "../../schedule/view.ts";
import { handlerOptions, readNamed, wantOptions } from "../../unit/dependency.ts";
import { parseUnitName } from "../../unit/name.ts";
import { contextOf } from "../../unit/parse-context.ts";
import type { Unit } from "../../unit/unit.ts";
import type { UnitWarning } from "./hooks.ts";

const weakOptions = [...wantOptions, ...handlerOptions];

/**
 * Warns about the units that `unit` names and that may be missing from its machine. It also warns about the reverse, unless
 * the other unit is among the `submitted` ones and gets that warning itself.
 */
export function warningsOfNamedUnits(
  { catalog, state }: View,
  unit: Unit,
  submitted: ReadonlySet<string>,
): UnitWarning[] {
  if (unit.isTemplate) {
    return [];
  }

  const namers = [...catalog.namers(unit.name)]
    .filter((name) => !submitted.has(name))
    .flatMap((name) => catalog.get(name) ?? []);

  const asNamed = namers
    .flatMap((namer) => warningsOfSeparation(catalog, namer, unit.name))
    .map((warning) => ({ ...warning, line: 1 }));

  const canSeparate = state.machines.size > 1;
  const ofSeparation = [...warningsOfSeparation(catalog, unit), ...asNamed].map(({ isFault, ...warning }) =>
    isFault && canSeparate ? { ...warning, isFault } : warning,
  );

  return [...ofSeparation, ...warningsOfInstances(catalog, unit)];
}

function warningsOfSeparation(catalog: Catalog, namer: Unit, only?: string): UnitWarning[] {
  const separable = [...catalog.named(namer.name)]
    .filter((name) => name === (only ?? name))
    .flatMap((name) => catalog.get(name) ?? [])
    .filter((named) => !isAlwaysBeside(catalog, named, namer));

  return separable.map(({ name }) => {
    const { option, line = 1 } =
      readNamed(contextOf(namer), weakOptions).find(({ text }) => text === name) ?? {};

    const isShared = namer.fleet.isGlobal || catalog.namers(name).size > 1;
    const remedy = isShared ? "Global=true" : `MachineOf=${namer.name}`;

    return {
      line,
      message: `${option}=${name} in ${namer.name} starts nothing if the two are on different machines: add ${remedy} to [X-Fleet] of ${name}`,
      isFault: namer.handlers.includes(name),
    };
  });
}

function isAlwaysBeside(catalog: Catalog, named: Unit, namer: Unit): boolean {
  const machineOf = ({ name }: Unit): string | undefined =>
    catalog
      .group(name)
      .map((member) => catalog.get(member)?.fleet.machineId)
      .find((id) => id !== undefined);

  return (
    named.fleet.isGlobal ||
    catalog.group(namer.name).includes(named.name) ||
    (machineOf(named) !== undefined && machineOf(named) === machineOf(namer))
  );
}

function warningsOfInstances(catalog: Catalog, owner: Unit): UnitWarning[] {
  if (!catalog.namingInstances.has(owner.name)) {
    return [];
  }

  return instancesNamedBy(catalog, owner).omitted.map(({ name, reason }) => {
    const options = [...weakOptions, "Requires", "BindsTo", "Requisite"];
    const { line = 1 } = readNamed(contextOf(owner), options).find(({ text }) => text === name) ?? {};

    return {
      line,
      message: `${name} is not created from ${parseUnitName(name).template}, because ${reason}: run flotillactl load ${name}`,
      isFault: owner.handlers.includes(name),
    };
  });
}
