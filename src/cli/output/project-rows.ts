import type { UnitView } from "../../api/contract/unit.ts";
import { projectOf } from "../../features/containers/options/compose.ts";
import { matchesUnit } from "../units/selection.ts";

/** The rows that a table has for one unit. */
interface UnitRows {
  readonly unit: UnitView | undefined;
  readonly rows: string[][];
}

/**
 * Omits a unit that only its project's name has selected, if its rows repeat those of another unit of that project. Scripts
 * compare the output with a single value.
 */
export function withoutRepeatedRows(all: readonly UnitRows[], given: readonly string[]): string[][] {
  const printed = new Set<string>();
  return all.flatMap(({ unit, rows }) => {
    const project = unit && projectOf(unit);
    if (!unit || project === undefined || !given.includes(project)) return rows;

    const key = JSON.stringify([project, rows]);
    if (printed.has(key) && !given.some((pattern) => matchesUnit(pattern, unit.name))) return [];

    printed.add(key);
    return rows;
  });
}
