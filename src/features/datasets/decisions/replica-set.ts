import type { UnitView } from "../../../api/contract/unit.ts";

export const isInSync = ({ replication }: UnitView): boolean =>
  replication?.role === "primary" || replication?.role === "standby";

/** The instances of each replica set, by template. */
export function replicaSetsIn(units: Iterable<UnitView>): ReadonlyMap<string, readonly UnitView[]> {
  const sets = new Map<string, UnitView[]>();
  for (const unit of units) {
    const template = unit.replication?.template;
    if (template !== undefined) sets.set(template, [...(sets.get(template) ?? []), unit]);
  }

  return sets;
}
