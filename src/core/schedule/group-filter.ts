import type { Unit } from "../unit/unit.ts";
import type { Catalog } from "./catalog.ts";

/**
 * Returns a function that lists the units of a group that pass `test`. Decisions are made for each unit, so searching the group
 * each time would be quadratic in its size. `test` must read only the catalog: results are kept until that changes.
 */
export function groupFilter(test: (unit: Unit, catalog: Catalog) => boolean) {
  const results = new WeakMap<readonly string[], readonly string[]>();
  return (catalog: Catalog, name: string): readonly string[] => {
    const group = catalog.group(name);
    const found =
      results.get(group) ??
      group.filter((member) => {
        const unit = catalog.get(member);
        return unit !== undefined && test(unit, catalog);
      });
    results.set(group, found);
    return found;
  };
}
