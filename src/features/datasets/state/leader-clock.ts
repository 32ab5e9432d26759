// The loss of a failover is the difference of two dates: the start of the last backup, and the end of the service. A wall clock
// can be set between the two, and the next leader has another one. So the dates of datasets are always kept on the clock of the
// present leader: when that clock steps, this file moves them with it.
//
// A step shows against a clock that cannot step: the leader's monotonic clock, and the boot-time clock of a machine that has kept
// running. ../controller/leader-clock.ts reads them. They may have been paused, so the reading that makes the dates oldest counts.

import { type ApplyContext, decision, done } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import type { Backup } from "./backups.ts";
import { isAfter, type NewestData, STEP_MS_MIN, type Standby } from "./dataset.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** The clock that the dates of datasets refer to; null if no leader has read its clock yet. */
    leaderClock: LeaderClock | null;
  }
}

interface LeaderClock extends ClockOrigins {
  readonly cluster: string;
  readonly term: number;
  readonly readAt: number;
}

/** The dates, by the leader's wall clock, at which the clocks that cannot step showed zero. */
interface ClockOrigins {
  readonly startedAt: number;
  readonly boots: readonly Boot[];
}

interface ClockRead extends ClockOrigins {
  readonly electedAt: number;
}

export interface Boot {
  readonly machine: string;
  readonly bootId: string;
  readonly at: number;
}

export const leaderClockCommands = { "clock-read": decision(noteClock, { isRoutine: true }) };

/** A restored cluster counts its terms anew. */
export const isClockOf = ({ cluster, leaderClock }: ClusterState, term: number): boolean =>
  leaderClock?.cluster === cluster && leaderClock.term === term;

/** By how much a boot is now dated later than in the record; undefined if it is not recorded. */
export function driftOf({ leaderClock }: ClusterState, { machine, bootId, at }: Boot): number | undefined {
  const known = leaderClock?.boots.find((one) => one.machine === machine && one.bootId === bootId);
  return known && at - known.at;
}

/** A leader that could fail over a service records its clock about this often, because nothing else dates a power cut on that clock. */
export const READ_INTERVAL_MS = 10_000;

export const ledUntil = ({ leaderClock }: ClusterState): number | undefined =>
  leaderClock ? leaderClock.readAt + READ_INTERVAL_MS + STEP_MS_MIN : undefined;

/** A paused leader sees a forward step when its clock is corrected, and so does the machine on which it runs. */
export const WITNESSES_MIN = 2;

/** By how much the dates must move. */
export function stepOf(state: ClusterState, term: number, read: ClockRead): number {
  const drifts = read.boots.flatMap((boot) => driftOf(state, boot) ?? []);
  const own = isClockOf(state, term) ? state.leaderClock : null;

  // If every machine has rebooted, it is only known that this term began after the last one.
  if (!own && drifts.length === 0) return Math.min(0, read.electedAt - (ledUntil(state) ?? -Infinity));

  const driftMs = Math.min(...drifts, own ? read.startedAt - own.startedAt : Infinity);
  if (driftMs < 0) return own && driftMs > -STEP_MS_MIN ? 0 : driftMs;

  // A reading that was delayed dates its boot too late.
  return drifts.length < WITNESSES_MIN ? 0 : Math.max(0, driftMs - STEP_MS_MIN);
}

/** Keeps the later date of each boot, so that small differences add up only when they make the dates older. */
function latestBoots({ machines }: ClusterState, known: readonly Boot[], read: readonly Boot[]): Boot[] {
  const boots = new Map(known.map((boot) => [boot.machine, boot]));
  for (const boot of read) {
    const before = boots.get(boot.machine);
    if (before?.bootId !== boot.bootId || before.at < boot.at) boots.set(boot.machine, boot);
  }

  return [...boots.values()].filter(({ machine }) => machines.has(machine));
}

function noteClock(ctx: ApplyContext, read: ClockRead): Answer {
  const { state, term, changes, at: now } = ctx;
  const { startedAt, electedAt, boots } = read;
  const former = state.leaderClock;
  const own = isClockOf(state, term) ? former : null;
  const ms = stepOf(state, term, read);
  const ownMs = own ? startedAt - own.startedAt : 0;

  if (own && ms === 0 && Math.abs(ownMs) < STEP_MS_MIN) {
    state.leaderClock = { ...own, readAt: now, boots: latestBoots(state, own.boots, boots) };
    return done();
  }

  const isMeasured = own !== null || boots.some((boot) => driftOf(state, boot) !== undefined);
  const isUnknown = !isMeasured && isAfter(former?.readAt ?? -Infinity, electedAt);
  const step: Step = { ms, ownMs, now, isUnknown };
  state.leaderClock = { cluster: state.cluster, term, readAt: now, startedAt, boots };

  for (const [unit, backup] of state.backups) {
    state.backups.set(unit, moveBackup(backup, step));
    changes.units.add(unit).add(backup.by);
  }

  for (const [unit, dataset] of state.newestData) {
    state.newestData.set(unit, moveDataset(dataset, step));
    changes.units.add(unit);

    // It becomes `restoredAt`.
    const placement = state.placements.get(unit);
    if (placement) state.placements.set(unit, { ...placement, since: move(placement.since, step) });
  }

  return done();
}

interface Step {
  readonly ms: number;
  /** The step of the wall clock that the leader has seen in its own term. */
  readonly ownMs: number;
  readonly now: number;
  /** The clock is late, and nothing shows by how much. */
  readonly isUnknown: boolean;
}

const move = (at: number, { ms, now }: Step): number => Math.min(at + ms, now);

/** For a date until which writes are safe. One in the future must not come true by waiting, so it becomes unknown. */
const moveSaved = (at: number | null, step: Step): number | null =>
  at === null || step.isUnknown || isAfter(at + step.ms, step.now) ? null : move(at, step);

function moveBackup(backup: Backup, step: Step): Backup {
  const { ownAt = backup.at, failingSince, forwardMs = 0, verification } = backup;
  const at = moveSaved(backup.at, step);
  const good = verification?.good && { ...verification.good, at: move(verification.good.at, step) };

  return {
    ...backup,
    at,
    ...(at === null && backup.at !== null && { isUndated: true }),
    ...(ownAt !== null && step.ms !== 0 && { ownAt }),
    ...(step.ms > 0 && { forwardMs: forwardMs + step.ms }),
    ...(failingSince !== undefined && { failingSince: move(failingSince, step) }),
    ...(verification && {
      verification: { ...verification, at: move(verification.at, step), good: good ?? null },
    }),
  };
}

const moveStandby = (standby: Standby, step: Step): Standby => ({
  ...standby,
  since: move(standby.since, step),
  ...(standby.check && { check: { ...standby.check, at: move(standby.check.at, step) } }),
  ...(standby.endsAt !== undefined && { endsAt: move(standby.endsAt, step) }),
});

function moveDataset(dataset: NewestData, step: Step): NewestData {
  const { copy, fallback, departure, restoredAt, lostWrites, keys } = dataset;

  // The departure may have been recorded before the machines' clocks showed the step.
  const departedMs = Math.max(step.ms, Math.min(0, step.ownMs));

  return {
    ...dataset,
    ...(copy && { copy: moveStandby(copy, step) }),
    ...(fallback && {
      fallback: {
        ...fallback,
        copy: moveStandby(fallback.copy, step),
        savedAt: moveSaved(fallback.savedAt, step),
      },
    }),
    ...(departure && {
      departure: {
        ...departure,
        at: departure.at + departedMs,
        savedAt: departure.savedAt === null ? null : departure.savedAt + step.ms,
      },
    }),
    ...(restoredAt !== undefined && { restoredAt: moveSaved(restoredAt, step) ?? undefined }),
    ...(lostWrites && { lostWrites: lostWrites.map((lost) => ({ ...lost, at: move(lost.at, step) })) }),
    ...(keys && { keys: { ...keys, since: move(keys.since, step) } }),
  };
}
