// The loss of a failover is the difference of two dates: the start of the last backup, and the end of the service. A wall clock
// can be set between the two, and the next leader has another one. So the dates of datasets are always kept on the clock of the
// present leader: when that clock steps, this file moves them with it.
//
// A step shows against a clock that cannot step. Within a term that is the leader's monotonic clock, and between terms the
// boot-time clock of any machine that has kept running. ../controller/leader-clock.ts reads them.

import { type ApplyContext, decision, done } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import type { Backup } from "./backups.ts";
import { isAfter, type NewestData, STEP_MS_MIN, type Standby } from "./dataset.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** Format 18: the clock that the dates of datasets refer to; null if no leader has read its clock yet. */
    leaderClock: (ClockOrigins & { readonly cluster: string; readonly term: number }) | null;
  }
}

/** The dates, by the leader's wall clock, at which the clocks that cannot step showed zero. */
export interface ClockOrigins {
  readonly startedAt: number;
  readonly boots: readonly Boot[];
}

export interface Boot {
  readonly machine: string;
  readonly bootId: string;
  readonly at: number;
}

export const leaderClockCommands = { "clock-read": decision(noteClock, { format: 18 }) };

/** A restored cluster counts its terms anew. */
export const isClockOf = ({ cluster, leaderClock }: ClusterState, term: number): boolean =>
  leaderClock?.cluster === cluster && leaderClock.term === term;

/** By how much a boot is now dated later than in the record; undefined if it is not recorded. */
export function driftOf({ leaderClock }: ClusterState, { machine, bootId, at }: Boot): number | undefined {
  const known = leaderClock?.boots.find((one) => one.machine === machine && one.bootId === bootId);
  return known && at - known.at;
}

function noteClock(ctx: ApplyContext, { startedAt, boots }: ClockOrigins): Answer {
  const { state, term, changes } = ctx;
  const own = isClockOf(state, term) ? state.leaderClock : null;

  // A reading that was delayed dates its boot too late. Without any, only a date in the future shows a step.
  const drifts = own ? [startedAt - own.startedAt] : boots.flatMap((boot) => driftOf(state, boot) ?? []);
  const driftMs = drifts.length > 0 ? Math.min(...drifts) : 0;
  const stepMs = Math.abs(driftMs) < STEP_MS_MIN ? 0 : driftMs;
  const isSteady = own && stepMs === 0;

  state.leaderClock = {
    cluster: state.cluster,
    term,
    startedAt: isSteady ? own.startedAt : startedAt,
    boots,
  };
  if (isSteady) return done();

  const step: Step = { ms: stepMs, now: ctx.at, isNewTerm: !own };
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
  readonly now: number;
  readonly isNewTerm: boolean;
}

const move = (at: number, { ms, now }: Step): number => Math.min(at + ms, now);

/** For a date until which writes are safe. One in the future must not come true by waiting, so it becomes unknown. */
const moveSaved = (at: number | null, step: Step): number | null =>
  at === null || isAfter(at + step.ms, step.now) ? null : move(at, step);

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

  // A new leader may have recorded the departure before it could read any machine's clock.
  const departedMs = step.isNewTerm ? Math.max(0, step.ms) : step.ms;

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
