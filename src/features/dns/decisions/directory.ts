import type { Replica } from "../../../core/cluster/apply.ts";
import { parseUnitName } from "../../../core/unit/name.ts";

/** Which units have a DNS name. Every member keeps this up to date. */
export interface Directory {
  /** The units with this name; undefined: no unit has it. */
  units(host: string): readonly string[] | undefined;
}

export function createDirectory({ state, onChange }: Pick<Replica, "state" | "onChange">): Directory {
  /** By name: the rank with which each unit has it. */
  const ranks = new Map<string, Map<string, number>>();
  const update = (units: Iterable<string>): void => {
    for (const unit of units)
      for (const { host, rank } of namesOf(unit)) {
        const named = ranks.get(host) ?? new Map<string, number>();
        if (state.units.has(unit)) named.set(unit, rank);
        else named.delete(unit);
        if (named.size > 0) ranks.set(host, named);
        else ranks.delete(host);
      }
  };
  update(state.units.keys());
  onChange((changes) => {
    if (changes === "all") ranks.clear();
    update(changes === "all" ? state.units.keys() : changes.units);
  });
  return {
    units: (host) => {
      const found = ranks.get(host);
      if (!found) return undefined;
      const best = Math.min(...found.values());
      const units = [...found].flatMap(([unit, rank]) => (rank === best ? [unit] : []));
      // If two units claim a name that belongs to one unit, it resolves to nothing rather than to the wrong one.
      return best < 2 && units.length > 1 ? [] : units;
    },
  };
}

/** RFC 1035, 2.3.4. */
const LABEL_LENGTH_MAX = 63;

/**
 * The names of a service below the zone, the most specific first: `app-redis`; for an instance `redis-1`, `1.redis`, and `redis`,
 * which all instances share. A hyphen replaces characters that a label cannot have. Other units, templates and services with too
 * long names have no DNS name.
 */
export function namesOf(unit: string): readonly UnitLabel[] {
  const { type, prefix, instance, isTemplate } = parseUnitName(unit);
  if (type !== "service" || isTemplate) return [];
  const all: UnitLabel[] =
    instance === undefined
      ? [{ host: labelOf(prefix), rank: 0 }]
      : [
          { host: labelOf(`${prefix}-${instance}`), rank: 1 },
          { host: join(labelOf(instance), labelOf(prefix)), rank: 1 },
          { host: labelOf(prefix), rank: 2 },
        ];
  return all.filter(({ host }) => host !== "");
}

/** `rank` decides between units with the same name: a unit's own name, an instance's name, the shared name of instances. */
export interface UnitLabel {
  readonly host: string;
  readonly rank: 0 | 1 | 2;
}

/** The label for a text; empty: the text has none. */
export function labelOf(text: string): string {
  const label = text
    .toLowerCase()
    .replaceAll(/[^a-z0-9-]+/g, "-")
    .replaceAll(/^-+|-+$/g, "");
  return label.length <= LABEL_LENGTH_MAX ? label : "";
}

const join = (first: string, second: string) => (first === "" || second === "" ? "" : `${first}.${second}`);
