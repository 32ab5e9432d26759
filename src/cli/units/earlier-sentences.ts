// Some stored records lack the fields for these facts, and have only a sentence. Its wording is frozen here.

import type { HistoryEntryView, UnitView } from "../../api/contract/unit.ts";
import type { PlacementBasis } from "../../core/cluster/placement-history.ts";
import type { RolloutView } from "../../features/rollouts/routes/hooks.ts";

const bases = new Map<string | null, PlacementBasis>([
  ["planned move", { kind: "move" }],
  ["prepared for failover", { kind: "failover" }],
  ["stood by", { kind: "failover" }],
  ["spread over machines", { kind: "instances" }],
  ["least loaded", { kind: "load" }],
]);

export function basisOf({ basis, reason }: HistoryEntryView): PlacementBasis | undefined {
  if (basis) return basis;

  const [, unit, keys] = /^(?:with (.+)|spread by (.+))$/.exec(reason ?? "") ?? [];
  if (unit !== undefined) return { kind: "peer", unit };
  return keys === undefined ? bases.get(reason) : { kind: "metadata", keys: keys.split(", ") };
}

export const wasMovedManually = (entry: HistoryEntryView): boolean =>
  entry.wasMovedManually ?? /^it was moved: (requested by an operator|asked for)$/.test(entry.why ?? "");

/** The machine on which a unit's own failure caused its rollback. */
export const machineOfRollback = ({ name, undone, observed }: UnitView): string | undefined =>
  observed.find(({ machine }) =>
    undone?.cause
      ? undone.cause.unit === name && undone.cause.failedOn === machine.id
      : undone?.reason.startsWith(`${name} failed on ${machine.address}:`),
  )?.machine.id;

/** Whether a unit was rolled back for the reason that ended a rollout. */
export function sharesFailure({ undone }: UnitView, { cause, reason }: RolloutView): boolean {
  if (!undone || reason === null) return false;
  if (!cause || !undone.cause) return reason.startsWith(undone.reason);
  return cause.unit === undone.cause.unit && cause.failedOn === undone.cause.failedOn;
}
