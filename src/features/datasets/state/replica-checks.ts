// The commands that record the check of a replica on its standby, and that begin a new replica after a damaged one.
// ../decisions/replica-checks.ts decides when to check.

import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import type { Answer } from "../../../core/cluster/state.ts";
import type { Standby } from "./dataset.ts";

export const replicaCheckCommands = {
  "replica-checked": decision(recordCheck),
  "replica-set-aside": decision(renewStandby),
};

/** The replica of `unit` on the standby that has this number. */
interface Replica {
  readonly unit: string;
  readonly number: number;
}

const changed = (unit: string): Answer => refused("stale-decision", `the standby of ${unit} has changed`);

/** The snapshots of a damaged replica cease to count, so a failover waits as if there were none. */
function recordCheck(
  ctx: ApplyContext,
  { unit, number, bootId, damage }: Replica & { readonly bootId: string; readonly damage: string | null },
): Answer {
  const { newestData, backups } = ctx.state;
  const dataset = newestData.get(unit);
  const standby = [dataset?.copy, dataset?.fallback?.copy].find((one) => one?.number === number);
  if (!dataset || !standby) return changed(unit);

  const { copy, fallback, departure } = dataset;
  const checked: Standby = { ...standby, check: { bootId, at: ctx.at, damage } };
  const lost = damage === null ? {} : { savedAt: null };

  newestData.set(unit, {
    ...dataset,
    ...(standby === copy && { copy: checked, ...(departure && { departure: { ...departure, ...lost } }) }),
    ...(fallback?.copy.number === number && { fallback: { ...fallback, copy: checked, ...lost } }),
  });

  ctx.changes.units.add(unit);
  if (damage === null) return done();

  const backup = backups.get(unit);
  if (backup && standby === copy) backups.set(unit, { ...backup, at: null, machine: null });
  ctx.tell({ kind: "copy-damaged", unit, machine: standby.machine, reason: damage });
  return done();
}

/** A new number makes the backup unit begin a new replica on the same standby. */
function renewStandby(ctx: ApplyContext, { unit, number }: Replica): Answer {
  const dataset = ctx.state.newestData.get(unit);
  if (dataset?.copy?.number !== number) return changed(unit);

  const { machine } = dataset.copy;
  ctx.state.newestData.set(unit, {
    ...dataset,
    copy: { machine, number: ++ctx.state.generation, since: ctx.at },
  });

  const backup = ctx.state.backups.get(unit);
  if (backup) {
    // A verification says nothing about the new replica.
    const { verification: _, ...kept } = backup;
    ctx.state.backups.set(unit, kept);
  }

  ctx.changes.units.add(unit);
  ctx.tell({ kind: "copy-place", unit, machine, failed: null });
  return done();
}
