// With Restart=, systemd hides a service that keeps crashing: it is active again a moment later. This file follows the
// runs of each service, and records it as unhealthy after several short ones in a row, until a run lasts. It also
// records each crash as an event.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { proposeUntilTaken } from "../../../core/leader/propose.ts";
import type { LeaderComponent } from "../../../core/leader/queue.ts";
import type { Crash } from "../../../core/machine/systemd/unit-state.ts";
import type { Seen } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import { describeError } from "../../../util/error.ts";
import { remedyFor } from "../decisions/recovery.ts";
import { failuresCheck } from "../scripts.ts";
import { healthFailureOf } from "../state.ts";

/** How long a machine may take to search its journal, in milliseconds. */
const ASK_MS_MAX = 5_000;

/** One start of a unit on one machine. */
interface Start {
  readonly unit: string;
  readonly machine: string;
  readonly bootId: string;
  readonly generation: number;
}

/** A start that systemd has restarted. It is watched until it runs steadily. */
interface Watch {
  readonly start: Start;
  shortRuns: readonly ShortRun[];
  /** When the present run was first seen; undefined between two runs. */
  fromMs: number | undefined;
  isAsking: boolean;
  cancel: () => void;
}

/** Finds services that keep crashing while systemd restarts them. They are unhealthy until they run steadily. */
export function createCrashLoopDetector(context: LeaderContext): LeaderComponent {
  const { view, clock, log, controllers } = context;
  const watches = new Map<string, readonly Watch[]>();
  let isOver = false;

  const isWatched = (watch: Watch) => !isOver && watches.get(watch.start.unit)?.includes(watch) === true;

  /** The machine on which a crash loop of the unit is recorded. */
  const recordedOn = (unit: string): string | undefined => {
    const failure = healthFailureOf(view.state, unit);
    return failure?.isRestarting && failure.machine;
  };

  const propose = async ({ start, shortRuns }: Watch, isHealthy: boolean, reason: string): Promise<void> => {
    const { unit, machine, bootId, generation } = start;
    const isLaunched = view.state.units.get(unit)?.desired === "launched";
    const counts = isLaunched && remedyFor(view.catalog.get(unit)?.flotilla, true) !== "none";
    const placed = { machine, bootId, units: [{ unit, generation }] };
    const decision = { kind: "health", held: placed, isHealthy, reason, counts, isRestarting: true } as const;

    const steady = !isHealthy && { steadyMs: Math.ceil(steadyMs(shortRuns)) };
    const answer = await proposeUntilTaken(context, { ...decision, ...steady });
    if (!answer.ok) log("info", `could not record the unit's failures: ${answer.message}`, { unit, machine });
  };

  /** Asks the machine how the runs ended: a worker may well end after each job, without a failure. */
  const report = async (watch: Watch): Promise<void> => {
    const { start, shortRuns } = watch;
    const { unit, machine } = start;
    const [first] = shortRuns;
    if (!first || watch.isAsking || recordedOn(unit) !== undefined) return;

    const seconds = Math.ceil((clock.now() - first.fromMs) / 1000);
    watch.isAsking = true;

    const question = failuresCheck(unit, shortRunsMax, seconds);
    const result = await controllers.get(machine)?.link?.checkHealth(question, ASK_MS_MAX);
    watch.isAsking = false;
    if (!isWatched(watch)) return;

    if (result?.kind === "bad" && !result.isSilent) watch.shortRuns = [];
    if (result?.kind !== "good") return;

    const where = view.state.machines.get(machine)?.address ?? machine;
    const often = `${shortRunsMax} times within ${seconds} s`;
    await propose({ ...watch, shortRuns }, false, `failed ${often} on ${where}; systemd keeps restarting it`);
  };

  const endCrashLoop = async (watch: Watch): Promise<void> => {
    const { unit, machine } = watch.start;
    if (!isWatched(watch)) return;

    watches.set(unit, watches.get(unit)?.filter((other) => other !== watch) ?? []);

    // While the machine is not ready the unit may have crashed again. It is watched again later.
    if (recordedOn(unit) === machine && controllers.get(machine)?.units) {
      await propose(watch, true, "the unit is running");
    }
  };

  const attempt = ({ start: { unit } }: Watch, work: Promise<void>): void => {
    work.catch((error) => log("info", describeError(error), { unit }));
  };

  const follow = (watch: Watch, { active }: Seen, isWaiting: boolean): void => {
    const isRunning = !isWaiting && active !== "inactive" && active !== "failed";
    if (isRunning && watch.fromMs === undefined) {
      watch.fromMs = clock.now();
      const recorded = healthFailureOf(view.state, watch.start.unit);
      const recordedMs = recorded?.machine === watch.start.machine ? recorded.steadyMs : undefined;

      watch.cancel = clock.after(steadyMs(watch.shortRuns, recordedMs), () =>
        attempt(watch, endCrashLoop(watch)),
      );
    }

    if (!isRunning && watch.fromMs !== undefined) {
      watch.cancel();
      watch.shortRuns = withRun(watch.shortRuns, { fromMs: watch.fromMs, toMs: clock.now() });
      watch.fromMs = undefined;
    }

    if (isWaiting && isCrashLoop(watch.shortRuns)) attempt(watch, report(watch));
  };

  const look = (unit: string): void => {
    const before = watches.get(unit) ?? [];
    const now = startsOf(view, unit).flatMap((start): Watch[] => {
      const known = before.filter((watch) => isSame(watch.start, start));
      const seen = controllers.get(start.machine)?.units?.of(unit);

      // The machine is not observed, and the unit may still be running.
      if (!seen) return known;
      if (seen.started !== start.generation) return [];

      const isWaiting = seen.state?.sub.startsWith("auto-restart") === true;

      // An earlier leader may have recorded that it keeps failing.
      const isNew = known.length === 0 && (isWaiting || recordedOn(unit) === start.machine);
      const fresh = { start, shortRuns: [], fromMs: undefined, isAsking: false, cancel: () => {} };
      const all = isNew ? [fresh] : known;
      for (const watch of all) follow(watch, seen, isWaiting);

      return all;
    });

    for (const watch of before) if (!now.includes(watch)) watch.cancel();
    if (now.length > 0) watches.set(unit, now);
    else watches.delete(unit);
  };

  return {
    look: (units) => {
      if (!isOver) for (const unit of units) look(unit);
    },
    end: () => {
      isOver = true;
      for (const { cancel } of [...watches.values()].flat()) cancel();
    },
  };
}

const isSame = (one: Start, other: Start): boolean =>
  one.machine === other.machine && one.generation === other.generation;

/** The start of a unit on its machine, or of a global unit on each machine. */
function startsOf({ state, catalog }: View, unit: string): readonly Start[] {
  const placement = state.placements.get(unit);
  if (placement) return [placement];

  const generation = state.units.get(unit)?.generation;
  if (generation === undefined || !catalog.globals.has(unit)) return [];

  return [...state.machines.values()].flatMap(({ id: machine, bootId }) =>
    bootId === null ? [] : [{ unit, machine, bootId, generation }],
  );
}

/** One run of a service that has ended, by the leader's clock, in milliseconds. */
export interface ShortRun {
  readonly fromMs: number;
  readonly toMs: number;
}

/** This many consecutive short runs are a crash loop. systemd allows as many starts, but counts them only within 10 s. */
const shortRunsMax = 5;

/** A run of this length is not short, in milliseconds. The pause before the next run does not count: RestartSec= may be long. */
const LONG_MS = 300_000;

/** How long a failing service must run at least until it counts as running again, in milliseconds. */
const STEADY_MS_MIN = 10_000;

const lengthOf = ({ fromMs, toMs }: ShortRun): number => toMs - fromMs;

/** The short runs in a row, after one more run. */
export function withRun(shortRuns: readonly ShortRun[], run: ShortRun): readonly ShortRun[] {
  if (lengthOf(run) >= LONG_MS) return [];

  // A run that would have ended a whole crash loop also ends the beginning of one.
  const loopMs = shortRunsMax * Math.max(STEADY_MS_MIN, ...shortRuns.map(lengthOf));
  return lengthOf(run) > loopMs ? [run] : [...shortRuns, run].slice(-shortRunsMax);
}

export const isCrashLoop = (shortRuns: readonly ShortRun[]): boolean => shortRuns.length === shortRunsMax;

/** How long the next run must last to count as steady: in a crash loop, as long as all its short runs together. */
export function steadyMs(shortRuns: readonly ShortRun[], recordedMs = LONG_MS): number {
  // A new leader has seen only the latest runs of a recorded crash loop.
  const leastMs = isCrashLoop(shortRuns) ? STEADY_MS_MIN : recordedMs;
  const sumMs = shortRuns.reduce((sum, run) => sum + lengthOf(run), 0);
  return Math.min(LONG_MS, Math.max(leastMs, sumMs));
}

export interface Crashes extends LeaderComponent {
  /** Whether the unit has just crashed again. This is known well before a crash loop is recorded, and causes no action. */
  isCrashing(unit: string, machine: string): boolean;
}

const CRASH_EVENT_INTERVAL_MS = 60_000;

/** Covers the restart of a container on a slow machine. */
const RECENT_MS = 20_000;

/** Records in the events that systemd has restarted a unit after a failure. */
export function recordCrashes(context: Leader): Crashes {
  const { view, clock, log, controllers, watchers } = context;
  const recorded = new WeakSet<Crash>();
  const recent = new Map<string, { readonly start: Start; readonly isRepeated: boolean }>();

  const noteRecent = (start: Start): void => {
    const key = `${start.unit} ${start.machine}`;
    const entry = { start, isRepeated: recent.get(key)?.start.generation === start.generation };
    recent.set(key, entry);
    watchers.touch([start.unit]);

    clock.after(RECENT_MS, () => {
      if (recent.get(key) === entry && recent.delete(key)) watchers.touch([start.unit]);
    });
  };

  /** A crash loop has an event of its own, and must not displace all others. */
  const muted = new Set<string>();

  const look = (unit: string): void => {
    for (const start of startsOf(view, unit)) {
      const { machine } = start;
      const crash = controllers.get(machine)?.units?.of(unit).state?.crash;
      if (!crash || recorded.has(crash)) continue;

      recorded.add(crash);
      noteRecent(start);
      if (muted.has(unit) || healthFailureOf(view.state, unit)?.isRestarting) continue;

      muted.add(unit);
      clock.after(CRASH_EVENT_INTERVAL_MS, () => muted.delete(unit));

      proposeUntilTaken(context, { kind: "crashed", unit, machine, ...crash }).catch((error) =>
        log("info", `could not record the unit's failure: ${describeError(error)}`, { unit, machine }),
      );
    }
  };

  return {
    look: (units) => {
      for (const unit of units) look(unit);
    },
    isCrashing: (unit, machine) => {
      const last = recent.get(`${unit} ${machine}`);
      return last?.isRepeated === true && startsOf(view, unit).some((start) => isSame(start, last.start));
    },
    end: () => {},
  };
}
