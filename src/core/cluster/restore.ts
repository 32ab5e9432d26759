// Restoring a snapshot into a new cluster, while the old cluster may still be running.

import { hooksOf } from "../feature.ts";
import { formats } from "../format.ts";
import { pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, decision, done, refused } from "./command.ts";
import { record } from "./events.ts";
import type { Answer, ClusterState, Granted, MachineRecord, RestoreStatus } from "./state.ts";

/**
 * The gap between the generations of the old and the new cluster. The old one may keep running, and must never assign a
 * generation that the new one uses.
 */
const GENERATIONS_APART = 2 ** 32;

/** The longest lease that the leader of another cluster may have granted. */
export const foreignLease: Granted = { termMs: pauseMaxMs, epoch: 0, isForeign: true };

/**
 * Derives the state of the new cluster `cluster` from that of another one. The other one may still be running, so every
 * machine must be adopted or confirmed dead before an exclusive unit starts (lease.md, rule 9).
 */
export function restoreState(
  old: ClusterState,
  cluster: string,
  when: { readonly savedAt: number; readonly at: number },
): ClusterState {
  const ids = [...old.machines.keys()];
  const state: ClusterState = {
    ...old,
    cluster,
    // Members that join later must support the fields that keep the restored cluster safe.
    format: formats.max,
    generation: old.generation + GENERATIONS_APART,
    machines: new Map(ids.map((id) => [id, unreached(old.machines.get(id) as MachineRecord)])),
    // A machine that was removed earlier may be controlled by the old cluster, and does not belong to this one.
    leftLeases: new Map([...old.leftLeases].map(([id, { machine: _, ...lease }]) => [id, lease])),
    maintenance: null,
    events: [...old.events],
    restored: {
      from: old.cluster,
      savedAt: when.savedAt,
      machines: Object.fromEntries(ids.map((id) => [id, { standing: "waiting", found: [] }])),
    },
  };
  for (const hooks of hooksOf("state")) Object.assign(state, hooks.restored?.(old));
  record(state, {
    index: 1,
    at: when.at,
    kind: "restored",
    step: "begun",
    from: old.cluster,
    waiting: ids.length,
  });
  return state;
}

/** Resets everything that the old cluster had observed of a machine, except its boot id. */
const unreached = ({ hold: _, leaseGap: _gap, ...machine }: MachineRecord): MachineRecord => ({
  ...machine,
  status: "enrolled",
  statusReason: null,
  suspected: null,
  adoptedFrom: null,
  fencing: null,
  granted: foreignLease,
});

export const restoreCommands = {
  account: decision(accountFor),
};

/** Machines of a restored state on which units of the old cluster may still run. */
export function awaitedMachines({ restored }: ClusterState): string[] {
  return Object.entries(restored?.machines ?? {}).flatMap(([id, { standing }]) =>
    standing === "waiting" ? [id] : [],
  );
}

export const isAwaited = ({ restored }: ClusterState, machine: string): boolean =>
  restored?.machines[machine]?.standing === "waiting";

/** Records that this cluster controls the machine, which runs only the units placed on it. `found` ran there before. */
function accountFor(
  ctx: ApplyContext,
  { machine, bootId, found }: { machine: string; bootId: string; found: readonly string[] },
): Answer {
  const { status, bootId: current } = ctx.state.machines.get(machine) ?? {};
  if (status !== "up" || current !== bootId)
    return refused("stale-decision", `machine ${machine} is down or has rebooted`);
  return settleMachine(ctx, machine, "adopted", found);
}

/** Records that no unit of the old cluster runs on the machine. After the last machine, exclusive units may start. */
export function settleMachine(
  ctx: ApplyContext,
  machine: string,
  status: RestoreStatus,
  found: readonly string[],
): Answer {
  const { state, changes } = ctx;
  if (!state.restored || !isAwaited(state, machine)) return done();
  state.restored = {
    ...state.restored,
    machines: { ...state.restored.machines, [machine]: { standing: status, found } },
  };
  ctx.tell({ kind: "accounted", machine, standing: status, found });
  if (awaitedMachines(state).length > 0) return done();
  for (const id of state.machines.keys()) changes.machines.add(id);
  ctx.tell({ kind: "restored", step: "completed" });
  return done();
}
