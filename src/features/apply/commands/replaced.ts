import type { UnitView } from "../../../api/contract/unit.ts";
import { matchGlob } from "../../../core/unit/glob.ts";
import { parseUnit, type Unit } from "../../../core/unit/unit.ts";
import type { Plan } from "./plan.ts";

/** Removed units whose place one takes that does not run yet, and those that name them. Each with the one that takes the place. */
export function replacedBy({
  changes,
  removed,
}: Pick<Plan, "changes" | "removed">): ReadonlyMap<UnitView, string> {
  const fresh = changes.filter(({ contents, isDown }) => contents === "new" || isDown);
  const takers = new Map<UnitView, string>();
  for (const old of removed) {
    const taker = fresh.find(({ local }) => takesPlaceOf(local.unit, old));
    if (taker) takers.set(old, taker.name);
  }
  for (const [{ name }, taker] of takers)
    for (const other of removed)
      if (!takers.has(other) && other.text?.includes(name)) takers.set(other, taker);
  return takers;
}

/** Whether both cannot run on one machine: by Conflicts=, or because they run the same command, or listen or mount the same. */
function takesPlaceOf(unit: Unit, { name, text = "" }: UnitView): boolean {
  const says = (patterns: readonly string[], other: string) =>
    patterns.some((pattern) => matchGlob(pattern, other));
  const claims = claimsIn(text);
  return (
    says(unit.fleet.conflicts, name) ||
    says(parseUnit(name, text).fleet.conflicts, unit.name) ||
    claimsIn(unit.text).some((claim) => claims.includes(claim))
  );
}

const claimsIn = (text: string): string[] =>
  text.match(/^(ExecStart|Listen\w+|Port|BusName|What)\s*=.*\S/gm) ?? [];
