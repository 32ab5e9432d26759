import { hooksOf } from "../feature.ts";
import { formats } from "../format.ts";
import { pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, decision, done, refused } from "./command.ts";
import { record } from "./event-kinds.ts";
import type { Answer, ClusterState, Granted, MachineRecord, RestoreStatus } from "./state.ts";

/**
 * The distance between the generations of the old and the new cluster. The old one may live on, and must never give the
 * same generation to another start.
 */
const GENERATIONS_APART = 2 ** 32;

/** What the leader of an unknown cluster may have granted to a machine. */
export const foreignLease: Granted = { termMs: pauseMaxMs, epoch: 0, isForeign: true };

/**
 * The state of the new cluster `cluster`, made from the state of another one. That one may still run, so every machine has
 * to be adopted or confirmed dead before an exclusive unit starts (lease.md, rule 9).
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
    // Later members have to understand what keeps the restored cluster safe.
    format: formats.max,
    generation: old.generation + GENERATIONS_APART,
    machines: new Map(ids.map((id) => [id, unreached(old.machines.get(id) as MachineRecord)])),
    // A machine that was removed before may obey the old cluster, and does not belong to this one.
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

/** Of what the old cluster knew, only the machine's boot and its contents still count. */
const unreached = ({ hold: _, ...machine }: MachineRecord): MachineRecord => ({
  ...machine,
  status: "enrolled",
  statusReason: null,
  suspected: null,
  adoptedFrom: null,
  fencing: null,
  granted: foreignLease,
});

export const restoredMachineCommands = {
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

/** The machine obeys this cluster, and runs nothing but what this state has there. `found` is what ran there before. */
function accountFor(
  ctx: ApplyContext,
  { machine, bootId, found }: { machine: string; bootId: string; found: readonly string[] },
): Answer {
  const { status, bootId: current } = ctx.state.machines.get(machine) ?? {};
  if (status !== "up" || current !== bootId)
    return refused("stale-decision", `machine ${machine} is down or has rebooted`);
  return settleMachine(ctx, machine, "adopted", found);
}

/** No unit of the old cluster runs on the machine any more. After the last such machine, exclusive units start. */
export function settleMachine(
  ctx: ApplyContext,
  machine: string,
  standing: RestoreStatus,
  found: readonly string[],
): Answer {
  const { state, changes } = ctx;
  if (!state.restored || !isAwaited(state, machine)) return done();
  state.restored = {
    ...state.restored,
    machines: { ...state.restored.machines, [machine]: { standing, found } },
  };
  ctx.tell({ kind: "accounted", machine, standing, found });
  if (awaitedMachines(state).length > 0) return done();
  for (const id of state.machines.keys()) changes.machines.add(id);
  ctx.tell({ kind: "restored", step: "completed" });
  return done();
}
