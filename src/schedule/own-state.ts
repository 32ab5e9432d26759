import { parseUnitName } from "../unit/name.ts";
import { isBelow } from "../unit/own-state.ts";
import type { Item } from "../unit/parse-context.ts";
import type { Catalog } from "./catalog.ts";

/**
 * Where a unit keeps state on the disk of its machine, with nothing that brings the state along: if the machine is lost, the
 * unit starts without it. Undefined: it keeps none, or that is intended.
 */
export function ownStateOf(catalog: Catalog, name: string): Item | undefined {
  const unit = catalog.get(name);
  if (!unit || unit.ownState.length === 0 || unit.isTemplate || unit.fleet.isGlobal) return undefined;
  const { fleet, flotilla } = unit;
  // It never runs elsewhere, or is one of several instances that each have a copy of their own.
  const isOneOfMany = parseUnitName(name).template !== undefined && fleet.conflicts.length > 0;
  if (fleet.machineId !== undefined || isOneOfMany || flotilla.maxPerMachine !== undefined) return undefined;
  if (flotilla.primary) return undefined;
  const needed = [...catalog.requirements(name)].flatMap((one) => catalog.get(one) ?? []);
  if (needed.some((one) => one.flotilla.restores === name)) return undefined;
  return unit.ownState.find(
    ({ text }) => !needed.some(({ mount }) => mount !== undefined && isBelow(text, mount.where)),
  );
}
