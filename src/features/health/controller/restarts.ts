import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { proposeUntilTaken } from "../../../core/leader/propose.ts";
import type { Part } from "../../../core/leader/queue.ts";
import type { Seen } from "../../../core/reconcile/plan.ts";
import type { View } from "../../../core/schedule/view.ts";
import { describeError } from "../../../util/error.ts";
import { remedyFor } from "../decisions/recovery.ts";
import { failuresCheck } from "../scripts/health-check.ts";
import { healthFailureOf } from "../state/health.ts";

/** How long a machine may take to search its journal, in milliseconds. */
const ASK_MS_MAX = 5_000;

/** One start of a unit on one machine. */
interface Copy {
  readonly unit: string;
  readonly machine: string;
  readonly bootId: string;
  readonly generation: number;
}

/** A copy that systemd has restarted. It is watched until it runs steadily. */
interface Watch {
  readonly copy: Copy;
  row: readonly ShortRun[];
  /** When the present run was first seen; undefined between two runs. */
  fromMs: number | undefined;
  isAsking: boolean;
  cancel: () => void;
}

/** Finds services that keep crashing while systemd restarts them. They are unhealthy until they run steadily. */
export function createRestarts(context: LeaderContext): Part {
  const { view, clock, log, controllers } = context;
  const watches = new Map<string, readonly Watch[]>();
  let isOver = false;

  const isWatched = (watch: Watch) => !isOver && watches.get(watch.copy.unit)?.includes(watch) === true;
  /** The machine where the members know that the unit keeps failing. */
  const notedOn = (unit: string): string | undefined => {
    const ailment = healthFailureOf(view.state, unit);
    return ailment?.isRestarting && ailment.machine;
  };
  const propose = async (copy: Copy, isHealthy: boolean, reason: string): Promise<void> => {
    const { unit, machine, bootId, generation } = copy;
    const isLaunched = view.state.units.get(unit)?.desired === "launched";
    const counts = isLaunched && remedyFor(view.catalog.get(unit)?.flotilla, true) !== "none";
    const held = { machine, bootId, units: [{ unit, generation }] };
    const decision = { kind: "health", held, isHealthy, reason, counts, isRestarting: true } as const;
    const answer = await proposeUntilTaken(context, decision);
    if (!answer.ok) log("info", `could not record the unit's failures: ${answer.message}`, { unit, machine });
  };
  /** Asks the machine how the runs ended: a worker may well end after each job, without a failure. */
  const report = async (watch: Watch): Promise<void> => {
    const { copy, row } = watch;
    const { unit, machine } = copy;
    const [first] = row;
    if (!first || watch.isAsking || notedOn(unit) !== undefined) return;
    const seconds = Math.ceil((clock.now() - first.fromMs) / 1000);
    watch.isAsking = true;
    const question = failuresCheck(unit, shortRunsMax, seconds);
    const result = await controllers.get(machine)?.link?.checkHealth(question, ASK_MS_MAX);
    watch.isAsking = false;
    if (!isWatched(watch)) return;
    if (result?.kind === "bad" && !result.isSilent) watch.row = [];
    if (result?.kind !== "good") return;
    const where = view.state.machines.get(machine)?.address ?? machine;
    const often = `${shortRunsMax} times within ${seconds} s`;
    await propose(copy, false, `failed ${often} on ${where}; systemd keeps restarting it`);
  };
  const settleDown = async (watch: Watch): Promise<void> => {
    const { unit, machine } = watch.copy;
    if (!isWatched(watch)) return;
    watches.set(unit, watches.get(unit)?.filter((other) => other !== watch) ?? []);
    // While the machine is not ready the unit may have crashed again. It is watched again later.
    if (notedOn(unit) === machine && controllers.get(machine)?.units)
      await propose(watch.copy, true, "the unit is running");
  };
  const attempt = ({ copy: { unit } }: Watch, work: Promise<void>): void => {
    work.catch((error) => log("info", describeError(error), { unit }));
  };

  const follow = (watch: Watch, { active }: Seen, isWaiting: boolean): void => {
    const isRunning = !isWaiting && active !== "inactive" && active !== "failed";
    if (isRunning && watch.fromMs === undefined) {
      watch.fromMs = clock.now();
      watch.cancel = clock.after(steadyMs(watch.row), () => attempt(watch, settleDown(watch)));
    }
    if (!isRunning && watch.fromMs !== undefined) {
      watch.cancel();
      watch.row = withRun(watch.row, { fromMs: watch.fromMs, toMs: clock.now() });
      watch.fromMs = undefined;
    }
    if (isWaiting && keepsEnding(watch.row)) attempt(watch, report(watch));
  };
  const look = (unit: string): void => {
    const before = watches.get(unit) ?? [];
    const now = copiesOf(view, unit).flatMap((copy): Watch[] => {
      const known = before.filter((watch) => isSame(watch.copy, copy));
      const seen = controllers.get(copy.machine)?.units?.of(unit);
      // Nobody sees the unit now. It may run on as before.
      if (!seen) return known;
      if (seen.started !== copy.generation) return [];
      const isWaiting = seen.state?.sub.startsWith("auto-restart") === true;
      // An earlier leader may have recorded that it keeps failing.
      const isNew = known.length === 0 && (isWaiting || notedOn(unit) === copy.machine);
      const fresh = { copy, row: [], fromMs: undefined, isAsking: false, cancel: () => {} };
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
      if (!isOver && supports(view.state, "restart-generations")) for (const unit of units) look(unit);
    },
    end: () => {
      isOver = true;
      for (const { cancel } of [...watches.values()].flat()) cancel();
    },
  };
}

const isSame = (one: Copy, other: Copy): boolean =>
  one.machine === other.machine && one.generation === other.generation;

/** The start of a unit on its machine, or of a global unit on each machine. */
function copiesOf({ state, catalog }: View, unit: string): readonly Copy[] {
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

/** So many short runs in a row are a failure. systemd's own limit counts as many starts, but only within 10 s. */
const shortRunsMax = 5;
/** A run of this length is not short, in milliseconds. The pause before the next run does not count: RestartSec= may be long. */
const LONG_MS = 300_000;
/** How long a failing service must run at least until it counts as running again, in milliseconds. */
const STEADY_MS_MIN = 10_000;

const lengthOf = ({ fromMs, toMs }: ShortRun): number => toMs - fromMs;

/** The short runs in a row, after one more run. */
export const withRun = (row: readonly ShortRun[], run: ShortRun): readonly ShortRun[] =>
  lengthOf(run) >= LONG_MS ? [] : [...row, run].slice(-shortRunsMax);

export const keepsEnding = (row: readonly ShortRun[]): boolean => row.length === shortRunsMax;

/** How long the next run must last to end the row: longer than all runs of a service that keeps ending took together. */
export function steadyMs(row: readonly ShortRun[]): number {
  if (!keepsEnding(row)) return LONG_MS;
  const sumMs = row.reduce((sum, run) => sum + lengthOf(run), 0);
  return Math.min(LONG_MS, Math.max(STEADY_MS_MIN, sumMs));
}
