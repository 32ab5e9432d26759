// An exclusive unit must never run twice, so it runs under its machine's lease. A unit can say so itself, but usually
// that follows from its mounts or from the units that require it. This file derives which units are exclusive, which
// devices they use, and how long their failover is delayed.

import { unfencedElsewhere } from "../cluster/placements.ts";
import type { MachineRecord, Placement } from "../cluster/state.ts";
import { supports } from "../format.ts";
import { isEndless, type LeaseParameters } from "../lease/bound.ts";
import type { DelayClass } from "../lease/paths.ts";
import { isDevice } from "../unit/mount.ts";
import { isPart, type Unit } from "../unit/unit.ts";
import { type Catalog, closureOf, groupFilter } from "./catalog.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";

/**
 * Whether a unit must never run twice, either in its own right or because an exclusive unit requires it, as a service
 * requires its mount. `[X-Flotilla] Exclusive=` overrides this. Global units are never exclusive.
 */
export function isExclusive(catalog: Catalog, name: string): boolean {
  const stated = statedFor(catalog, name);
  if (stated !== undefined) return stated;

  // A unit with Exclusive=no does not make its requirements exclusive.
  const requirers = (unit: string) =>
    [...catalog.requirers(unit)].filter((other) => statedFor(catalog, other) !== false);

  return closureOf(name, requirers).some(
    (unit) =>
      statedFor(catalog, unit) === true ||
      needsOwnMount(catalog, unit) ||
      impliesExclusive(catalog.get(unit)),
  );
}

/** Whether a unit is placed as an exclusive one, on `machine` if that is known. */
export const takesLease = (view: View, name: string, machine?: MachineRecord): boolean =>
  isExclusive(view.catalog, name) || isLeasedTimer(view, name, machine);

/**
 * A timer that is cut off would repeat each date of its successor, so it is exclusive by default. Its service and its
 * requirements are not: a run may finish, and an application that a timer is bound to must not stop with the quorum.
 *
 * The default never keeps a timer from running. It does without the lease on a machine that cannot fence, and while a copy
 * without a lease may run elsewhere. A generated timer starts and stops with its owner.
 */
export function isLeasedTimer({ state, catalog }: View, name: string, machine?: MachineRecord): boolean {
  if (!name.endsWith(".timer") || statedFor(catalog, name) !== undefined || isPart(name)) return false;
  if (!supports(state, "leased-timers")) return false;

  return !machine || (machine.isExclusiveCapable && unfencedElsewhere(state, name, machine.id) === undefined);
}

/** Whether a unit that is not in the catalog is exclusive by its own definition. */
export function wouldBeExclusive(catalog: Catalog, unit: Unit): boolean {
  const required = [...catalog.requirementsOf(unit)].flatMap((name) => closureOf(name, catalog.requirements));

  return (
    unit.flotilla.exclusive ?? (impliesExclusive(unit) || required.some((name) => isMount(catalog.get(name))))
  );
}

const impliesExclusive = (unit: Unit | undefined): boolean =>
  unit !== undefined && anyFeature((hooks) => hooks.impliesExclusive?.(unit));

function statedFor(catalog: Catalog, name: string): boolean | undefined {
  const unit = catalog.get(name);
  return !unit || unit.fleet.isGlobal || unit.isTemplate ? false : unit.flotilla.exclusive;
}

/** Whether the unit or its group uses a mount of the cluster. Local mounts do not count, because they pin the unit anyway. */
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

/** The local mounts in the groups of these units that already have a machine. */
export function localData({ state, catalog }: View, units: readonly string[]): LocalData[] {
  // The units of one group share one list.
  const lists = new Set(units.map((unit) => localMountsInGroup(catalog, unit)));
  return [...lists].flat().flatMap((mount) => {
    const machine = state.homes.get(mount);
    return machine === undefined ? [] : [{ mount, machine }];
  });
}

/** The resources that only one machine may use at a time, such as the device of a mount or swap unit. */
export function resourcesOf(catalog: Catalog, name: string): readonly string[] {
  const unit = catalog.get(name);
  if (!unit) return [];

  const stated = firstAnswer((hooks) => hooks.resourcesOf?.(unit));
  if (stated) return stated;

  const what = unit.mount?.what ?? unit.swapOn;
  return what !== undefined && !unit.fleet.isGlobal && isDevice(what) ? [`device ${what}`] : [];
}

/**
 * Whether a placement still matches the unit's definition. If the unit has become exclusive, or mounts another device,
 * nothing protects it, so it must stop and be placed again (lease.md, rules 14 and 15). An exclusive placement remains
 * exclusive, unless a timer opts out of its default.
 */
export function isPlacedAs(view: View, { unit, exclusive, resources, delayS }: Placement): boolean {
  const { catalog } = view;
  const definition = catalog.get(unit);

  // A running process cannot change its slice.
  if (exclusive && definition && anyFeature((hooks) => hooks.hasOwnFencing?.(definition))) return false;
  if (exclusive && definition?.type === "timer" && definition.flotilla.exclusive === false) return false;
  if (exclusive && delayS !== delayClassOf(view, unit)) return false;
  if (catalog.globals.has(unit) || (!exclusive && isExclusive(catalog, unit))) return false;

  const wanted = resourcesOf(catalog, unit);
  return wanted.length === resources.length && wanted.every((resource) => resources.includes(resource));
}

/** Keyed by group. The catalog creates new group lists whenever a unit changes, which invalidates this cache. */
const delayClasses = new WeakMap<readonly string[], { lease: LeaseParameters; delayS: DelayClass }>();

/** The longest delay among the units of a group, because they fail over together. */
export function delayClassOf(view: View, name: string): DelayClass {
  const group = view.catalog.group(name);
  const { lease } = view.state;
  if (delayClasses.get(group)?.lease !== lease) {
    const delays = group.flatMap((unit) => ownDelayS(view, unit) ?? []);
    delayClasses.set(group, { lease, delayS: delays.length === 0 ? undefined : Math.max(...delays) });
  }

  return delayClasses.get(group)?.delayS;
}

function ownDelayS({ catalog, state }: View, name: string): number | undefined {
  const [unit, record] = [catalog.get(name), state.units.get(name)];
  if (isEndless(state.lease.failoverDelayMs)) return unit?.flotilla.failoverDelayS;

  return (
    unit?.flotilla.failoverDelayS ??
    (unit && record && firstAnswer((hooks) => hooks.defaultDelayS?.(unit, record)))
  );
}

/** The delay after which the unit fails over by itself; 0 if it never does, because there is then nothing to wait for. */
export function automaticDelayMs(view: View, name: string): number {
  const delayMs = failoverDelayMs(view, name);
  return isEndless(delayMs) ? 0 : delayMs;
}

/** The delay of the unit's failover beyond the lease bound. An exclusive unit keeps the delay with which it was placed. */
export function failoverDelayMs(view: View, name: string, lease = view.state.lease): number {
  const placement = view.state.placements.get(name);
  const delayS = placement?.exclusive ? placement.delayS : delayClassOf(view, name);
  return delayS === undefined ? (lease.failoverDelayMs ?? 0) : delayS * 1000;
}
