import type { DelayClass } from "../lease/paths.ts";
import type { FlotillaOptions } from "../unit/flotilla.ts";
import type { View } from "./view.ts";

const DATA_DELAY_S = 30;
/** Of MaxDataLoss=, this much and two intervals are left for the age of the last snapshot. */
const LOSS_RESERVE_MS = 10_000;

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
  const options = catalog.get(name)?.flotilla;
  const hasDefault = options?.data && state.units.get(name)?.hasDataDelay;
  return options?.failoverDelayS ?? (hasDefault ? dataDelayS(options) : undefined);
}

/** The service may write throughout the delay, so the default must not use up a loss limit that the user has chosen. */
function dataDelayS({ data, maxDataLossMs }: FlotillaOptions): number {
  if (!data || !maxDataLossMs) return DATA_DELAY_S;
  const spareMs = maxDataLossMs - 2 * data.intervalMs - LOSS_RESERVE_MS;
  return Math.max(0, Math.min(DATA_DELAY_S, Math.floor(spareMs / 1000)));
}

/** How much later than the lease's bound the unit fails over. An exclusive unit keeps the class with which it was placed. */
export function failoverDelayMs(view: View, name: string, lease = view.state.lease): number {
  const placement = view.state.placements.get(name);
  const delayS = placement?.exclusive ? placement.delayS : delayClassOf(view, name);
  return delayS === undefined ? (lease.failoverDelayMs ?? 0) : delayS * 1000;
}
