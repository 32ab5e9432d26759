// Plans `flotillactl scale`: which instances of a template are added or destroyed to reach a number, and whether
// destroying one would lose data.

import type { UnitView } from "../../api/contract/unit.ts";
import { parseUnitName } from "../../core/unit/name.ts";

/** The changes after which a template has exactly the instances 1 to `count`. */
export interface ScalePlan {
  /** The wanted instances, the lowest number first. */
  readonly wanted: readonly string[];
  /** The instances to destroy, the highest number first. */
  readonly surplus: readonly UnitView[];
  /** The higher instances that an earlier command has destroyed, and that still run. */
  readonly stopping: readonly string[];
}

/** Plans for numbered instances only. Others stay, and do not count. */
export function planScale(template: string, count: number, units: readonly UnitView[]): ScalePlan {
  const { prefix, type } = parseUnitName(template);
  const wanted = Array.from({ length: count }, (_, index) => `${prefix}@${index + 1}.${type}`);

  const higher = units
    .flatMap((unit) => {
      const number = numberOf(template, unit.name);
      return number !== undefined && number > count ? [{ unit, number }] : [];
    })
    .sort((a, b) => b.number - a.number)
    .map(({ unit }) => unit);

  return {
    wanted,
    surplus: higher.filter(({ isDestroyed }) => !isDestroyed),
    stopping: higher.filter(({ isDestroyed }) => isDestroyed).map(({ name }) => name),
  };
}

/** The number of an instance. `app@07` has none, because `app@7` is another unit. */
function numberOf(template: string, name: string): number | undefined {
  const { prefix, type } = parseUnitName(template);
  if (!name.startsWith(`${prefix}@`) || !name.endsWith(`.${type}`)) return undefined;

  const instance = name.slice(prefix.length + 1, -type.length - 1);
  return /^[1-9]\d{0,8}$/.test(instance) ? Number(instance) : undefined;
}

/** Why destroying an instance may lose data; undefined: it has no data of its own. */
export function lossOf(
  { name, type, isExclusive }: UnitView,
  backupUnits: readonly BackupUnit[],
): string | undefined {
  const { template } = parseUnitName(name);
  const backupUnit = backupUnits.find(({ of }) => of === name || of === template);
  if (backupUnit) return `it has data that ${backupUnit.by} backs up`;

  return isExclusive && type !== "timer" ? "it is exclusive and may have data" : undefined;
}

/** A unit whose Backup= names another one, or its template. */
export interface BackupUnit {
  readonly by: string;
  readonly of: string;
}
