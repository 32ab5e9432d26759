import type { Placement } from "../cluster/state.ts";
import type { DelayClass } from "../lease/paths.ts";
import { isDevice } from "../unit/mount.ts";
import type { Unit } from "../unit/unit.ts";
import { type Catalog, closureOf, groupFilter } from "./catalog.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";

/**
 * Whether a unit must never run twice: because of itself, or because such a unit needs it, as a service needs its mount.
 * `[X-Flotilla] Exclusive=` overrides. Global units are shared by definition.
 */
export function isExclusive(catalog: Catalog, name: string): boolean {
  const stated = statedFor(catalog, name);
  if (stated !== undefined) return stated;
  // A unit with Exclusive=no asks nothing more of what it needs.
  const requirers = (unit: string) =>
    [...catalog.requirers(unit)].filter((other) => statedFor(catalog, other) !== false);
  return closureOf(name, requirers).some(
    (unit) =>
      statedFor(catalog, unit) === true ||
      needsOwnMount(catalog, unit) ||
      impliesExclusive(catalog.get(unit)),
  );
}

const impliesExclusive = (unit: Unit | undefined): boolean =>
  unit !== undefined && anyFeature((hooks) => hooks.impliesExclusive?.(unit));

function statedFor(catalog: Catalog, name: string): boolean | undefined {
  const unit = catalog.get(name);
  return !unit || unit.fleet.isGlobal || unit.isTemplate ? false : unit.flotilla.exclusive;
}

/** Whether it needs a mount of the cluster, or its group has one. A unit with local data only runs nowhere else anyway. */
function needsOwnMount(catalog: Catalog, name: string): boolean {
  return (
    mountsInGroup(catalog, name).length > 0 ||
    closureOf(name, catalog.requirements).some((other) => isMount(catalog.get(other)))
  );
}

const isMount = (unit: Unit | undefined): boolean => unit?.type === "mount" && !isLocalMount(unit);
const mountsInGroup = groupFilter(isMount);

const isLocalMount = (unit: Unit): boolean => anyFeature((hooks) => hooks.isLocalMount?.(unit));
const localMountsInGroup = groupFilter(isLocalMount);

/** A mount whose data are on one machine, and that machine. */
interface LocalData {
  readonly mount: string;
  readonly machine: string;
}

/** The local data of these units' groups that are on a machine already. */
export function localData({ state, catalog }: View, units: readonly string[]): LocalData[] {
  // The units of one group share one list.
  const lists = new Set(units.map((unit) => localMountsInGroup(catalog, unit)));
  return [...lists].flat().flatMap((mount) => {
    const machine = state.homes.get(mount);
    return machine === undefined ? [] : [{ mount, machine }];
  });
}

/** What only one machine may use at a time: the device of a mount or swap unit. */
export function resourcesOf(catalog: Catalog, name: string): readonly string[] {
  const unit = catalog.get(name);
  if (!unit) return [];
  const stated = firstAnswer((hooks) => hooks.resourcesOf?.(unit));
  if (stated) return stated;
  const what = unit.mount?.what ?? unit.swapOn;
  return what !== undefined && !unit.fleet.isGlobal && isDevice(what) ? [`device ${what}`] : [];
}

/**
 * Whether a unit is still what it was placed as. If it has become exclusive, or mounts another device, nothing guards it: it
 * has to stop and be placed again (lease.md, rules 14 and 15). A unit that was exclusive stays so.
 */
export function isPlacedAs(view: View, { unit, exclusive, resources, delayS }: Placement): boolean {
  const { catalog } = view;
  const definition = catalog.get(unit);
  // A running process cannot change its slice.
  if (exclusive && definition && anyFeature((hooks) => hooks.hasOwnFencing?.(definition))) return false;
  if (exclusive && delayS !== delayClassOf(view, unit)) return false;
  if (catalog.globals.has(unit) || (!exclusive && isExclusive(catalog, unit))) return false;
  const wanted = resourcesOf(catalog, unit);
  return wanted.length === resources.length && wanted.every((resource) => resources.includes(resource));
}

/** The catalog makes new lists of groups whenever a unit changes. */
const known = new WeakMap<readonly string[], DelayClass>();

/** The longest delay among the units of a group, because they fail over together. */
export function delayClassOf(view: View, name: string): DelayClass {
  const group = view.catalog.group(name);
  if (!known.has(group)) {
    const delays = group.flatMap((unit) => ownDelayS(view, unit) ?? []);
    known.set(group, delays.length === 0 ? undefined : Math.max(...delays));
  }
  return known.get(group);
}

function ownDelayS({ catalog, state }: View, name: string): number | undefined {
  const [unit, record] = [catalog.get(name), state.units.get(name)];
  return (
    unit?.flotilla.failoverDelayS ??
    (unit && record && firstAnswer((hooks) => hooks.defaultDelayS?.(unit, record)))
  );
}

/** How much later than the lease's bound the unit fails over. An exclusive unit keeps the class with which it was placed. */
export function failoverDelayMs(view: View, name: string, lease = view.state.lease): number {
  const placement = view.state.placements.get(name);
  const delayS = placement?.exclusive ? placement.delayS : delayClassOf(view, name);
  return delayS === undefined ? (lease.failoverDelayMs ?? 0) : delayS * 1000;
}
