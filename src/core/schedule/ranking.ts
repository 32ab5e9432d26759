import type { MachineRecord } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import { templateOf } from "./constraint.ts";
import { delayClassOf, isExclusive } from "./exclusive.ts";
import type { View } from "./view.ts";

/** The machines in the order in which they are tried, and the reason for that order. */
interface Ranking {
  readonly inOrder: readonly MachineRecord[];
  readonly reason: string;
}

/**
 * Prefers machines where the units have failed least, then those that a feature prefers, then the former
 * machine of sticky units, then the fewest instances of the same templates, by SpreadBy= and by machine, then the lowest load.
 * The id decides between equals, so that every member would choose the same.
 */
export function rank(view: View, units: readonly string[]): Ranking {
  const [homes, standby, spread] = [homesOf(view, units), standbyLoads(view), spreads(view, units)];
  const siblingsOn = siblings(view, units);
  const scores = new Map<string, number>();
  for (const hooks of hooksOf("decisions")) hooks.scoreMachines?.(view, units, scores);
  const ranked = [...view.state.machines.values()].map((machine) => ({
    machine,
    failures: failuresOn(view, units, machine.id),
    score: scores.get(machine.id) ?? 0,
    isHome: Number(homes.has(machine.id)),
    spread: spread.of(machine),
    siblings: siblingsOn(machine.id),
    // How many units are there, or will be if a suspect machine is lost.
    load: view.placedOn(machine.id).size + (standby.get(machine.id) ?? 0),
  }));
  ranked.sort(
    (a, b) =>
      a.failures - b.failures ||
      b.score - a.score ||
      b.isHome - a.isHome ||
      a.spread - b.spread ||
      a.siblings - b.siblings ||
      a.load - b.load ||
      (a.machine.id < b.machine.id ? -1 : 1),
  );
  const { keys } = spread;
  const inOrder = ranked.map(({ machine }) => machine);
  if (keys.length > 0) return { inOrder, reason: `spread by ${keys.join(", ")}` };
  const [first = { siblings: 0, load: 0 }] = ranked;
  const isSpread = ranked.some(({ siblings, load }) => siblings > first.siblings && load < first.load);
  return { inOrder, reason: isSpread ? "spread over machines" : "least loaded" };
}

/**
 * Whether a unit keeps away from the other instances of its template. The cluster's own units, such as addresses, only follow
 * their services, and an instance with Replaces= may be meant to meet another one.
 */
export const spreadsByDefault = ({ catalog }: Pick<View, "catalog">, unit: string): boolean =>
  !unit.startsWith("flotilla-") && !catalog.get(unit)?.fleet.replaces.length;

/** How many other instances of these units' templates a machine has, or will have if a suspect machine is lost. */
function siblings(view: View, units: readonly string[]): (machine: string) => number {
  const instances = units.filter((unit) => spreadsByDefault(view, unit) && templateOf(unit) !== undefined);
  const templates = [...new Set(instances.flatMap((unit) => templateOf(unit) ?? []))];
  if (templates.length === 0) return () => 0;
  const heirs = [...view.standby].flatMap(([unit, heir]) =>
    templates.includes(templateOf(unit) ?? "") && !instances.includes(unit) ? heir : [],
  );
  return (machine) =>
    templates.reduce((sum, template) => sum + view.tally.instances(template, machine), 0) +
    heirs.filter((heir) => heir === machine).length -
    instances.filter((unit) => view.homeOf(unit) === machine).length;
}

/** A unit that failed on a machine may do so again. */
function failuresOn({ state }: View, units: readonly string[], machine: string): number {
  if (state.failures.size === 0) return 0;
  return units.reduce(
    (sum, unit) =>
      sum + (state.failures.get(unit) ?? []).filter((failure) => failure.machine === machine).length,
    0,
  );
}

/** A unit returns to its last machine with Sticky=, during a maintenance, and after a change of its failover delay. */
function homesOf(view: View, units: readonly string[]): ReadonlySet<string | undefined> {
  const { state, catalog } = view;
  const hasNewDelay = (unit: string) =>
    state.stays.get(unit)?.at(-1)?.delayS !== delayClassOf(view, unit) && isExclusive(catalog, unit);
  const returns = (unit: string) =>
    catalog.get(unit)?.flotilla.sticky || state.maintenance || hasNewDelay(unit);
  return new Set(units.filter(returns).map((unit) => state.homes.get(unit)));
}

function standbyLoads(view: View): ReadonlyMap<string, number> {
  const load = new Map<string, number>();
  for (const heir of view.standby.values()) load.set(heir, (load.get(heir) ?? 0) + 1);
  return load;
}

/** For SpreadBy= of each of these units: how many instances there are already where a machine would add one. */
function spreads(view: View, units: readonly string[]) {
  const terms = units.flatMap((unit) => {
    const key = view.catalog.get(unit)?.flotilla.spreadBy;
    const template = templateOf(unit);
    if (key === undefined || template === undefined) return [];
    const countAt = new Map<string | undefined, number>();
    for (const { id, metadata } of view.state.machines.values()) {
      const own = units.filter((one) => view.placedOn(id).has(one) && templateOf(one) === template).length;
      const count = view.tally.instances(template, id) - own;
      countAt.set(metadata[key], (countAt.get(metadata[key]) ?? 0) + count);
    }
    return [{ key, countAt }];
  });
  const of = ({ metadata }: MachineRecord) =>
    terms.reduce((sum, { key, countAt }) => sum + (countAt.get(metadata[key]) ?? 0), 0);
  return { keys: [...new Set(terms.map(({ key }) => key))], of };
}
