// A snapshot is restored into a new cluster, while the old one may still be running units on the same machines. No
// exclusive unit may therefore start until each machine is adopted or confirmed dead. This file derives the new
// cluster's state, and has the commands that account for the machines.

import { hooksOf } from "../feature.ts";
import { formats } from "../format.ts";
import { pauseMaxMs } from "../lease/bound.ts";
import { type ApplyContext, decision, done, refused } from "./command.ts";
import { record } from "./events.ts";
import { GENERATIONS_APART } from "./generations.ts";
import { inForce } from "./replay.ts";
import type { Answer, ClusterState, Granted, MachineRecord, RestoreStatus } from "./state.ts";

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
  // The log has this name for the end of the attempts to clean a removed machine.
  "end-pursuit": decision(endLaterCleanup),
};

/** Machines of a restored state on which units of the old cluster may still run. */
export function awaitedMachines({ restored }: ClusterState): string[] {
  return Object.entries(restored?.machines ?? {}).flatMap(([id, { standing }]) =>
    standing === "waiting" ? [id] : [],
  );
}

export const isAwaited = ({ restored }: ClusterState, machine: string): boolean =>
  restored?.machines[machine]?.standing === "waiting";

/** A machine that is enrolled during a restore may have joined the old cluster after the snapshot, and is awaited too. */
export function awaitNewMachine(state: ClusterState, machine: string): void {
  if (!state.restored || awaitedMachines(state).length === 0 || !inForce(state, "former-machines")) {
    return;
  }

  const machines = { ...state.restored.machines, [machine]: { standing: "waiting" as const, found: [] } };
  state.restored = { ...state.restored, machines };
}

/**
 * Whether this cluster starts exclusive units without regard to a machine that it has never controlled: one that was confirmed
 * dead, or enrolled after the restore. If the machine turns out to obey the old cluster, it is taken over without a further
 * command, because its units may have no end (lease.md, rule 29).
 */
export function isUnaccounted({ restored }: ClusterState, { id, status, granted }: MachineRecord): boolean {
  const standing = restored?.machines[id]?.standing;
  if (!restored || standing === "waiting" || standing === "adopted") {
    return false;
  }

  return status === "enrolled" || (standing === "dead" && granted?.isForeign === true);
}

/** The record with which the leader keeps trying to reach a machine that was confirmed dead in the restore, and is now removed. */
export function recordForLaterCleanup(
  state: ClusterState,
  machine: MachineRecord,
): MachineRecord | undefined {
  const { restored } = state;
  const isDead = restored?.machines[machine.id]?.standing === "dead";
  if (!isDead || !isUnaccounted(state, machine) || !inForce(state, "former-machines")) {
    return undefined;
  }

  return { ...machine, fence: null, adoptedFrom: restored.from };
}

/** A removed machine that may still run units of the old cluster. */
export function removedMachineOfOldCluster(state: ClusterState, id: string): MachineRecord | undefined {
  const machine = state.leftLeases.get(id)?.machine;
  return machine?.adoptedFrom && inForce(state, "former-machines") ? machine : undefined;
}

/** `found` has the units that the leader stopped there. It is null if the machine turned out to be none of the old cluster's. */
export function endLaterCleanup(
  ctx: ApplyContext,
  { machine: id, found }: { machine: string; found: readonly string[] | null },
): Answer {
  const left = ctx.state.leftLeases.get(id);
  const machine = removedMachineOfOldCluster(ctx.state, id);
  if (!left || !machine) {
    return done();
  }

  ctx.state.leftLeases.set(id, { ...left, machine: { ...machine, adoptedFrom: null } });
  ctx.changes.machines.add(id);

  if (found) {
    ctx.tell({ kind: "accounted", machine: id, standing: "adopted", found });
  }

  return done();
}

/** Records that this cluster controls the machine, which runs only the units placed on it. `found` ran there before. */
function accountFor(
  ctx: ApplyContext,
  { machine, bootId, found }: { machine: string; bootId: string; found: readonly string[] },
): Answer {
  const { status, bootId: current } = ctx.state.machines.get(machine) ?? {};
  if (status !== "up" || current !== bootId) {
    return refused("stale-decision", `machine ${machine} is down or has rebooted`);
  }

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
