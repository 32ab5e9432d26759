import { FlotillaError } from "../../../util/error.ts";
import { hooksOf } from "../../feature.ts";
import type { View } from "../../schedule/view.ts";
import { ownersOfParts, storedUnits } from "../../schedule/wanted.ts";
import { isPart, type Unit } from "../../unit/unit.ts";
import { isChange, isReworded } from "./given-unit.ts";

/**
 * If a unit has not changed, its parts are kept as well: this version may make others than the version before. `renew` replaces
 * them all the same, unless only comments of the unit have changed, which must restart nothing.
 */
export const keepsParts = (view: View, unit: Unit, renew: boolean): boolean =>
  isReworded(view, unit) || (!renew && !isChange(view, unit));

/** The parts to submit with a unit. */
export const partsFor = (view: View, unit: Unit, areKept: boolean): Unit[] =>
  hooksOf("requests")
    .flatMap((hooks) => hooks.partsFor?.(unit) ?? [])
    .filter((part) => !(areKept && view.state.units.has(part.name)));

/** Refuses a part whose owner is not among these units. */
export function refuseParts(view: View, names: readonly string[]): void {
  const parts = names.filter(isPart);
  if (parts.length === 0) return;
  const named = new Set(names);
  const owners = ownersOfParts(storedUnits(view));
  for (const part of parts) {
    const owner = owners.get(part);
    if (owner !== undefined && named.has(owner)) continue;
    for (const hooks of hooksOf("requests")) hooks.checkSeparate?.(part, owner);
  }
}

/** `purpose` says what the part does, such as "holds the address". */
export const notSeparately = (code: string, part: string, purpose: string, owner: string): FlotillaError =>
  new FlotillaError(code, `${part} ${purpose} of ${owner} and cannot be managed separately`, {
    at: part,
    hint: `specify ${owner} instead`,
  });

/** Refuses units that claim a part, such as a volume or an address, that is taken. */
export function refuseTaken(view: View, units: readonly Unit[]): void {
  if (units.every(({ parts }) => parts.length === 0)) return;
  const claimants = new Map<string, string[]>();
  for (const { name, parts } of [...units, ...storedUnits(view)])
    for (const part of parts) claimants.set(part, [...(claimants.get(part) ?? []), name]);
  for (const { name, parts } of units)
    for (const part of parts) {
      const rival = claimants.get(part)?.find((other) => other !== name);
      for (const hooks of hooksOf("requests")) hooks.checkClaim?.(view, name, part, rival);
    }
}
