import { type ApplyContext, decision, done } from "./command.ts";
import type { Answer, ClusterState, MachineRecord } from "./state.ts";

export const unfencedCopyCommands = {
  caught: decision(forgetUnfencedCopy),
};

/** From now on `unit` may run on `machine` without a placement. */
export function noteUnfencedCopy({ state, changes }: ApplyContext, machine: string, unit: string): void {
  const units = new Set(state.loose.get(machine)).add(unit);
  state.loose.set(machine, [...units]);
  changes.machines.add(machine);
}

/** A leader has seen that the unit is gone from the machine, or runs there under the lease. */
function forgetUnfencedCopy(
  { state, changes, tell }: ApplyContext,
  { machine, bootId, unit }: { machine: string; bootId: string; unit: string },
): Answer {
  const isRemoved = leftBehind(state, machine) !== undefined;
  // Nothing is started on a machine that was removed, so its boot does not matter.
  if (!isRemoved && state.machines.get(machine)?.bootId !== bootId) return done();
  const left = (state.loose.get(machine) ?? []).filter((other) => other !== unit);
  if (left.length > 0) state.loose.set(machine, left);
  else state.loose.delete(machine);
  if (!isRemoved || left.length > 0) return done();
  changes.machines.add(machine);
  tell({ kind: "cleaned", machine });
  return done();
}

/** A machine that was removed while nobody reached it, if units may still run there. */
export const leftBehind = ({ loose, leftLeases }: ClusterState, id: string): MachineRecord | undefined =>
  loose.has(id) ? leftLeases.get(id)?.machine : undefined;

/** Another machine that may run a copy of the unit without a lease. */
export function unfencedElsewhere(state: ClusterState, unit: string, machine: string): string | undefined {
  for (const [other, units] of state.loose) if (other !== machine && units.includes(unit)) return other;
  return undefined;
}
