import type { DelayClass } from "../lease/paths.ts";
import { firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";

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
