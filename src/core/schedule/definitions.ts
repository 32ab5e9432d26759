import type { Contents } from "../../features/rollouts/state/trial.ts";
import type { ClusterState, UnitRecord } from "../cluster/state.ts";
import { parseUnit, type Unit } from "../unit/unit.ts";
import { anyFeature, firstAnswer } from "./hooks.ts";
import type { View } from "./view.ts";

const parsed = new WeakMap<Contents, Unit>();

/** Parses stored contents once. `name` is any unit that has them. */
export function parseContents(name: string, contents: Contents): Unit {
  const unit = parsed.get(contents) ?? parseUnit(name, contents.text, name, contents.files);
  parsed.set(contents, unit);
  return unit;
}

/** The record of a unit that applies on this machine. */
export const recordOn = (state: ClusterState, unit: string, machine: string): UnitRecord | undefined =>
  firstAnswer((hooks) => hooks.recordOn?.(state, unit, machine)) ?? state.units.get(unit);

/** Whether a unit has a new definition that may still be reverted. */
export function isUnverified({ state }: View, name: string): boolean {
  const record = state.units.get(name);
  return record !== undefined && anyFeature((hooks) => hooks.isUnverified?.(record));
}

/** The definition of a unit on a machine. During its rollout, a global unit has two. */
export function definitionOn({ state, catalog }: View, name: string, machine: string): Unit | undefined {
  const record = recordOn(state, name, machine);
  return record && record !== state.units.get(name) ? parseContents(name, record) : catalog.get(name);
}
