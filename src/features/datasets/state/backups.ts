// The record of each service's backups: when the last good one began, whether they are failing or overdue, and the
// result of the last verification. A failover judges its loss by that time. The commands here update the record, and
// make an event only when something changes. `by` is the backup unit.

import { type ApplyContext, decision, done, refused, request } from "../../../core/cluster/command.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { archivedBy, isDerived } from "../options/data.ts";
import { noteRecoveryPoint } from "./dataset.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The record of the backups of each service. */
    readonly backups: Map<string, Backup>;
    /** The default of DataInterval= for data that are replicated between pools; null if the cluster file never set it. */
    poolIntervalMs: number | null;
    /** The bytes per second that each backup unit may send while its service runs; null if there is no limit. */
    transferRate: number | null;
  }
}

/** The state of the backups of a service. */
export interface Backup {
  /** The backup unit. */
  readonly by: string;
  /** When the last successful run began, by the leader's clock; null if none is known. All earlier writes are saved. */
  readonly at: number | null;
  /** The same by the clock of its machine, whose stamp and files have such dates. */
  readonly ownAt?: number;
  /** There has been a successful run, but its date was in the future. */
  readonly isUndated?: true;
  /** By how much the leader's clock has stepped forward since that run. */
  readonly forwardMs?: number;
  /** When the successful run before it began, by the clock of its machine. */
  readonly previousAt?: number;
  /** The machine of the last run. */
  readonly machine: string | null;
  /** An event has reported that the backup is overdue. */
  readonly isLate: boolean;
  /** When the first failed run since the last successful one began; absent: none has failed. */
  readonly failingSince?: number;
  /** The generation of `by` in which it made a final backup; absent if it has made none. */
  readonly last?: number;
  /** The last run saved the stopped service, with the writes of all its starts up to this generation. */
  readonly through?: number;
  /** Absent if no snapshot has been verified yet. */
  readonly verification?: Verification;
}

/** The result of the last test restore into a scratch directory. */
interface Verification {
  /** When it ended. Milliseconds since the epoch. */
  readonly at: number;
  /** Null if it succeeded. */
  readonly problem: string | null;
  /** The last snapshot that passed, and when; null if none has. */
  readonly good: { readonly snapshot: string; readonly at: number } | null;
}

export interface BackupSucceeded {
  readonly unit: string;
  readonly by: string;
  readonly machine: string;
  /** When that run began, by the leader's clock. */
  readonly startedAt: number;
  /** The same by the machine's clock. */
  readonly ownAt?: number;
  /** The number of the standby to which the run is known to have replicated. */
  readonly number?: number;
  /** The generation of `by`, if the run was a final backup. */
  readonly last?: number;
  /** As in `Backup`. */
  readonly through?: number;
}

export const backupCommands = {
  saved: decision(noteSaved, { format: ({ through }) => through !== undefined && 19 }),
  "saved-batch": decision(noteBatch, { isRoutine: true }),
  "set-pool-interval": request(setPoolInterval),
  "set-transfer-rate": request(setTransferRate),
  "backup-failed": decision(noteBackupFailed),
  "backup-late": decision(noteLate),
  verified: decision(noteVerified),
};

function setTransferRate(
  { state, changes }: ApplyContext,
  { bytesPerSecond }: { bytesPerSecond: number | null },
): Answer {
  state.transferRate = bytesPerSecond;
  for (const unit of state.units.keys()) if (isDerived(unit)) changes.units.add(unit);
  return done();
}

function setPoolInterval({ state }: ApplyContext, { intervalMs }: { intervalMs: number }): Answer {
  state.poolIntervalMs = intervalMs;
  return done();
}

/** A run that replicated to the standby with this number. */
export type RoutineRun = Omit<BackupSucceeded, "last" | "through"> & { readonly number: number };

/** The service or its replica may have moved while a run waited for its batch. */
function noteBatch(ctx: ApplyContext, { runs }: { runs: readonly RoutineRun[] }): Answer {
  for (const run of runs) {
    const { machine, copy } = ctx.state.newestData.get(run.unit) ?? {};
    const isFailing = ctx.state.backups.get(run.unit)?.failingSince !== undefined;
    if (machine === run.machine && copy?.number === run.number && !isFailing) noteSaved(ctx, run);
  }

  return done();
}

/** Runs may end every few seconds, so only the first success after a failure or an overdue backup records an event. */
function noteSaved(ctx: ApplyContext, command: BackupSucceeded): Answer {
  const { unit, by, machine, startedAt, ownAt, last, through } = command;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);

  const before = ctx.state.backups.get(unit);

  // restic skips the data that it believes a replica to have, so later snapshots share the damage.
  if (last === undefined && ctx.state.newestData.get(unit)?.copy?.check?.damage) return done();

  if (last === undefined && isOutdated(ctx.state, command)) return done();

  const at = Math.max(startedAt, before?.at ?? startedAt);
  const {
    failingSince,
    ownAt: formerAt,
    isUndated: _,
    through: _through,
    forwardMs,
    ...kept
  }: Partial<Backup> = before ?? {};
  noteRecoveryPoint(ctx, command);

  // These have dates from before the step.
  const { suspected, hold } = ctx.state.machines.get(machine) ?? {};
  const forward = forwardMs !== undefined && (suspected || hold?.until) ? { forwardMs } : {};

  // After its clock was set back, no file of the machine is known to be older than the previous run.
  const previousAt = formerAt ?? before?.at ?? 0;
  const previous = before?.at &&
    inForce(ctx.state, "partial-comparisons") && {
      previousAt: previousAt > (ownAt ?? Infinity) ? 0 : previousAt,
    };
  ctx.state.backups.set(unit, {
    ...kept,
    ...previous,
    ...forward,
    by,
    at,
    ...(ownAt !== undefined && { ownAt }),
    machine,
    isLate: false,
    ...(last ? { last } : {}),
    ...(through !== undefined && { through }),
  });

  if (last !== undefined) ctx.changes.units.add(by);
  touch(ctx, unit);

  if (before?.isLate || failingSince !== undefined) {
    ctx.tell({ kind: "backup-good", unit: serviceOf(unit), machine, by });
  }

  return done();
}

/** Whether a later run is recorded, or the run has replicated to a former standby, or to a replica that has gone back since. */
function isOutdated({ backups, newestData }: ClusterState, run: BackupSucceeded): boolean {
  const { copy } = newestData.get(run.unit) ?? {};
  if (run.startedAt <= (backups.get(run.unit)?.at ?? -Infinity)) return true;
  if (!copy) return false;

  const isNumbered = run.ownAt !== undefined && run.number !== undefined;
  if (isNumbered && run.number !== copy.number) return true;
  return (!isNumbered || copy.endsAt !== undefined) && run.startedAt <= copy.since;
}

/** A run of `by` has failed, and the run before it had not. */
function noteBackupFailed(
  ctx: ApplyContext,
  { unit, by, startedAt }: { unit: string; by: string; startedAt: number },
): Answer {
  const before = ctx.state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  if (!ctx.state.units.has(by) || (before.at ?? 0) >= startedAt) {
    return refused("stale-decision", `${by} no longer exists, or a later run succeeded`);
  }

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

function noteLate(ctx: ApplyContext, command: BackupLate): Answer {
  const { unit, by, lastAt, maxAgeMs } = command;
  if (!ctx.state.units.has(by)) return refused("stale-decision", `${by} no longer exists`);

  const before = ctx.state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  if (before.isLate || before.at !== lastAt) {
    return refused("stale-decision", `a backup of ${unit} has completed in the meantime`);
  }

  ctx.state.backups.set(unit, { ...before, isLate: true });
  touch(ctx, unit);
  ctx.tell({ kind: "backup-late", unit: serviceOf(unit), maxAgeMs });
  return done();
}

interface BackupVerified {
  readonly unit: string;
  readonly by: string;
  readonly machine: string;
  /** The snapshot that passed; null if there is a `problem`. */
  readonly snapshot: string | null;
  readonly problem: string | null;
}

/** Only the first failure and the first success after it record an event. */
function noteVerified(ctx: ApplyContext, command: BackupVerified): Answer {
  const { unit, by, machine, snapshot, problem } = command;
  const { state, at } = ctx;
  if (!state.units.has(by) || state.placements.get(by)?.machine !== machine) {
    return refused("stale-decision", `${by} is no longer on that machine`);
  }

  const before = state.backups.get(unit) ?? { by, at: null, machine: null, isLate: false };
  const had = before.verification;
  const good = snapshot === null ? (had?.good ?? null) : { snapshot, at };
  state.backups.set(unit, { ...before, verification: { at, problem, good } });
  touch(ctx, unit);

  const hadProblem = had !== undefined && had.problem !== null;
  if (problem !== null && !hadProblem) {
    ctx.tell({ kind: "backup-unproven", unit: serviceOf(unit), machine, reason: problem });
  }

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

/** Removes the records in which a destroyed unit is the service or the backup unit. */
export function forgetBackups({ backups }: ClusterState, unit: string): void {
  for (const [saved, { by }] of backups) if (saved === unit || by === unit) backups.delete(saved);
}
