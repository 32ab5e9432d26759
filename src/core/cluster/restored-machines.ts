import { type ApplyContext, decision, done, refused } from "./command.ts";
import type { Answer, ClusterState, RestoreStatus } from "./state.ts";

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
