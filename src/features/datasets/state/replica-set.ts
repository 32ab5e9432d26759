// The record of a replica set is also the record of its dataset.

import { type ApplyContext, done } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import type { ReplicaSetRecord } from "../../replica-sets/state/replica-sets.ts";
import { instancesOf, primaryUnitOf } from "../options/replica-set.ts";

export const machineOfPrimary = (set: ReplicaSetRecord | undefined): string | undefined =>
  set?.seats[set.primary ?? ""]?.machine;

export function storeReplicaSet(
  { state, changes }: ApplyContext,
  template: string,
  set: ReplicaSetRecord | undefined,
): Answer {
  if (set) state.replicaSets.set(template, set);
  else state.replicaSets.delete(template);

  for (const unit of [...instancesOf(template), primaryUnitOf(template)]) changes.units.add(unit);
  return done();
}

export function forgetReplicaSet(ctx: ApplyContext, template: string): Answer {
  ctx.tell({ kind: "data-forgotten", template });
  return storeReplicaSet(ctx, template, undefined);
}
