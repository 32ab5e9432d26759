import { type ApplyContext, decision, done, refused } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { archivedBy } from "../options/data.ts";
import { noteRecoveryPoint } from "./dataset.ts";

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

export interface BackupSucceeded {
  readonly unit: string;
  readonly by: string;
  readonly machine: string;
  /** When that run began, in milliseconds since the epoch. */
  readonly startedAt: number;
  /** The generation of `by`, if the run began after the unit was stopped to leave the machine. */
  readonly last?: number;
}

export const backupCommands = {
  saved: decision(noteSaved, { format: ({ last }) => last !== undefined && 4 }),
  "backup-failed": decision(noteBackupFailed, { format: 7 }),
  "backup-late": decision(noteLate),
  verified: decision(noteVerified, { format: 6 }),
};

/** Runs end every few seconds. Only the first good one after a late backup makes an event. */
function noteSaved(ctx: ApplyContext, command: BackupSucceeded): Answer {
  const { unit, by, machine, startedAt, last } = command;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);
  const before = ctx.state.backups.get(unit);
  // What ran before the machine for its copies was chosen went to another one.
  const chosenAt = ctx.state.newestData.get(unit)?.copy?.since;
  const isOld = [before?.at, chosenAt].some((at) => at != null && at >= startedAt);
  if (last === undefined && isOld) return done();
  const at = Math.max(startedAt, before?.at ?? startedAt);
  const { failingSince, ...kept }: Partial<Backup> = before ?? {};
  noteRecoveryPoint(ctx, command);
  ctx.state.backups.set(unit, { ...kept, by, at, machine, isLate: false, ...(last ? { last } : {}) });
  if (last !== undefined) ctx.changes.units.add(by);
  touch(ctx, unit);
  if (before?.isLate || failingSince !== undefined)
    ctx.tell({ kind: "backup-good", unit: serviceOf(unit), machine, by });
  return done();
}

/** A run of `by` has failed, and the run before it had not. */
function noteBackupFailed(
  ctx: ApplyContext,
  { unit, by, startedAt }: { unit: string; by: string; startedAt: number },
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

interface BackupLate {
  readonly unit: string;
  readonly by: string;
  readonly lastAt: number | null;
  readonly maxAgeMs: number;
}

/** The last good run is too old. */
function noteLate(ctx: ApplyContext, command: BackupLate): Answer {
  const { unit, by, lastAt, maxAgeMs } = command;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);
  const before = ctx.state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  if (before.isLate || before.at !== lastAt)
    return refused("stale-decision", `a backup of ${unit} has completed in the meantime`);
  ctx.state.backups.set(unit, { ...before, isLate: true });
  touch(ctx, unit);
  ctx.tell({ kind: "backup-late", unit: serviceOf(unit), maxAgeMs });
  return done();
}

interface BackupVerified {
  readonly unit: string;
  readonly by: string;
  readonly machine: string;
  /** The snapshot that is good; null: see `problem`. */
  readonly snapshot: string | null;
  readonly problem: string | null;
}

/** Only the first failure makes an event, and the first success after it. */
function noteVerified(ctx: ApplyContext, command: BackupVerified): Answer {
  const { unit, by, machine, snapshot, problem } = command;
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
