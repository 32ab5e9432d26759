import { type ApplyContext, done, refused } from "../../../core/cluster/apply-context.ts";
import type { CommandOf } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { archivedBy } from "../options/data.ts";
import { noteRecoveryPoint } from "./datasets.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** When each unit was last saved. */
    readonly backups: Map<string, Backup>;
  }
}

/** When a unit was last saved. Each unit has one record, however often it is saved. */
export interface Backup {
  /** The unit that saves it. */
  readonly by: string;
  /** When the last good run began: everything older is saved. Milliseconds since the epoch; null: no good run yet. */
  readonly at: number | null;
  /** The machine of that run. */
  readonly machine: string | null;
  /** An event has reported that the last good run is too old. */
  readonly isLate: boolean;
  /** When the first failed run since the last good one began; absent: none has failed. */
  readonly failingSince?: number;
  /** The generation of `by` whose run saved the unit after its stop; absent: no such run. */
  readonly last?: number;
  /** Absent: no snapshot of it was verified yet. */
  readonly verification?: Verification;
}

/** What the last restore of a snapshot into a scratch directory has shown. */
interface Verification {
  /** When it ended. Milliseconds since the epoch. */
  readonly at: number;
  /** What was wrong; null: nothing. */
  readonly problem: string | null;
  /** The last snapshot that was good, and when that was seen; null: none yet. */
  readonly good: { readonly snapshot: string; readonly at: number } | null;
}

type Saved = CommandOf<"saved">;
type Late = CommandOf<"backup-late">;
type Verified = CommandOf<"verified">;

/** Runs end every few seconds. Only the first good one after a late backup makes an event. */
export function noteSaved(ctx: ApplyContext, decision: Saved): Answer {
  const { unit, by, machine, startedAt, last } = decision;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);
  const before = ctx.state.backups.get(unit);
  // What ran before the machine for its copies was chosen went to another one.
  const chosenAt = ctx.state.newestData.get(unit)?.copy?.since;
  const isOld = [before?.at, chosenAt].some((at) => at != null && at >= startedAt);
  if (last === undefined && isOld) return done();
  const at = Math.max(startedAt, before?.at ?? startedAt);
  const { failingSince, ...kept }: Partial<Backup> = before ?? {};
  noteRecoveryPoint(ctx, decision);
  ctx.state.backups.set(unit, { ...kept, by, at, machine, isLate: false, ...(last ? { last } : {}) });
  if (last !== undefined) ctx.changes.units.add(by);
  touch(ctx, unit);
  if (before?.isLate || failingSince !== undefined)
    ctx.tell({ kind: "backup-good", unit: serviceOf(unit), machine, by });
  return done();
}

export function noteBackupFailed(
  ctx: ApplyContext,
  { unit, by, startedAt }: CommandOf<"backup-failed">,
): Answer {
  const before = ctx.state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  if (!ctx.state.units.has(by) || (before.at ?? 0) >= startedAt)
    return refused("stale-decision", `${by} no longer exists, or a later run succeeded`);
  ctx.state.backups.set(unit, { ...before, failingSince: startedAt });
  touch(ctx, unit);
  const standby = ctx.state.newestData.get(unit)?.copy?.machine ?? null;
  ctx.tell({ kind: "backup-failed", unit: serviceOf(unit), by, standby });
  return done();
}

/** The last good run is too old. */
export function noteLate(ctx: ApplyContext, decision: Late): Answer {
  const { unit, by, lastAt, maxAgeMs } = decision;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);
  const before = ctx.state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  if (before.isLate || before.at !== lastAt)
    return refused("stale-decision", `a backup of ${unit} has completed in the meantime`);
  ctx.state.backups.set(unit, { ...before, isLate: true });
  touch(ctx, unit);
  ctx.tell({ kind: "backup-late", unit: serviceOf(unit), maxAgeMs });
  return done();
}

/** Only the first failure makes an event, and the first success after it. */
export function noteVerified(ctx: ApplyContext, decision: Verified): Answer {
  const { unit, by, machine, snapshot, problem } = decision;
  const { state, at } = ctx;
  if (!state.units.has(by) || state.placements.get(by)?.machine !== machine)
    return refused("stale-decision", `${by} is no longer on that machine`);
  const before = state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  const had = before.verification;
  const good = snapshot === null ? (had?.good ?? null) : { snapshot, at };
  state.backups.set(unit, { ...before, verification: { at, problem, good } });
  touch(ctx, unit);
  const hadProblem = had !== undefined && had.problem !== null;
  if (problem !== null && !hadProblem)
    ctx.tell({ kind: "backup-unproven", unit: serviceOf(unit), machine, reason: problem });
  if (problem === null && hadProblem) ctx.tell({ kind: "backup-proven", unit: serviceOf(unit), machine });
  return done();
}

/** The record of an archive unit has that unit's name, but its events concern the service. */
const serviceOf = (record: string): string => archivedBy(record) ?? record;

/** The backup of a template concerns its instances too. */
function touch({ state, changes }: ApplyContext, unit: string): void {
  changes.units.add(unit).add(serviceOf(unit));
  if (!parseUnitName(unit).isTemplate) return;
  for (const name of state.units.keys()) if (parseUnitName(name).template === unit) changes.units.add(name);
}

/** Removes what is known of a destroyed unit's backups, and of those that it made. */
export function forgetBackups({ backups }: ClusterState, unit: string): void {
  for (const [saved, { by }] of backups) if (saved === unit || by === unit) backups.delete(saved);
}
