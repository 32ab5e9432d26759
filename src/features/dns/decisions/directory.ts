import type { Replica } from "../../../core/cluster/replica.ts";
import { namesOf } from "./label.ts";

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
