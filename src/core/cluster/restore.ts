import { hooksOf } from "../feature.ts";
import { formats } from "../format.ts";
import { record } from "./event.ts";
import { foreignLease } from "./machines.ts";
import type { ClusterState, MachineRecord } from "./state.ts";

/**
 * The distance between the generations of the old and the new cluster. The old one may live on, and must never give the
 * same generation to another start.
 */
const GENERATIONS_APART = 2 ** 32;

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
