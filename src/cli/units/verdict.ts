// A command that has changed a unit must tell from the API's view whether the change has worked. `judge` gives the
// verdict on one such view, with the time for which it must last to count. wait.ts does the polling.

import type { Observed, Reason, UnitView } from "../../api/contract/unit.ts";
import { statusOn } from "../../api/contract/unit-status.ts";
import { statusStableMs } from "../../core/unit/status.ts";

/** What a command waits for: fleet's three states, a stop, a new process of a loaded unit, or the end of a destroyed unit. */
export type Goal = "loaded" | "launched" | "stopped" | "replaced" | "inactive" | "gone";

/**
 * The progress of a unit toward a goal. A state may be transient, so a verdict other than `waiting` counts only after
 * `afterMs`.
 */
export type Verdict =
  | { readonly kind: "waiting" }
  | { readonly kind: "reached"; readonly afterMs: number }
  | { readonly kind: "unplaced"; readonly afterMs: number }
  /** It is placed, and waits there for a unit that no machine can take, or that has failed. */
  | { readonly kind: "lacking"; readonly afterMs: number }
  /** It still runs, because a unit that should run needs it. */
  | { readonly kind: "needed"; readonly afterMs: number }
  /** It is placed, but starts only when the machines of a restored cluster are adopted or confirmed dead. */
  | { readonly kind: "unadopted"; readonly afterMs: number }
  /** It runs, but was rolled back to its previous definition. */
  | { readonly kind: "undone"; readonly afterMs: number }
  | { readonly kind: "failed"; readonly afterMs: number; readonly on: Observed | undefined };

/** An unhealthy unit gets this long to recover. */
const recoveryMs = 20_000;

/** Machines that were just adopted are taken over within seconds. */
const adoptingMs = 5000;

/** A machine is suspect while the leader reconnects to it, for example after a change of the lease. */
const reconnectingMs = 8000;

export const waiting: Verdict = { kind: "waiting" };
const reached = (afterMs = 0): Verdict => ({ kind: "reached", afterMs });
const failed = (afterMs: number, on?: Observed): Verdict => ({ kind: "failed", afterMs, on });

const isDown = ({ active }: Observed): boolean => active === "inactive" || active === "failed";

/** Judges one unit. `machines` are the ids of the machines that are presumed reachable, for global units. */
export function judge(unit: UnitView | undefined, goal: Goal, machines: readonly string[]): Verdict {
  if (goal === "gone") return unit === undefined || !unit.isDestroyed ? reached() : waiting;
  if (unit === undefined || unit.isDestroyed) return failed(0);
  if (goal === "launched" && unit.trial) return waiting;
  if (goal === "launched" && unit.undone) return judgeUndone(unit, machines);
  if (unit.isGlobal && goal === "inactive") {
    return unit.observed.every(isDown) ? reached() : orProblem(unit, waiting);
  }

  if (unit.isGlobal) return judgeGlobal(unit, goal, machines);
  if (unit.movingTo !== null && ["loaded", "launched", "replaced"].includes(goal)) return waiting;

  const isLowered = goal === "stopped" || goal === "inactive";
  const isKept = goal === "inactive" && unit.loadedFor !== undefined;
  if (isKept || (isLowered && unit.reasons.some(({ constraint }) => constraint === "needed"))) {
    return { kind: "needed", afterMs: statusStableMs.failed };
  }

  // If its machine cannot be reached, the unit may still run until its end is proven.
  if (goal === "inactive") {
    return unit.machine === null && unit.current === "inactive" ? reached() : orProblem(unit, waiting);
  }

  if (unit.machine !== null) return orProblem(unit, judgeOn(unit, unit.machine.id, goal));
  if (unit.pending !== null) return waiting;
  if (goal === "stopped") return reached();
  if (unit.reasons.length === 0) return waiting;

  return { kind: "unplaced", afterMs: fitsUnavailableMachine(unit) ? reconnectingMs : 0 };
}

/** Whether some machine refuses the unit only because of the machine's status. */
const fitsUnavailableMachine = ({ reasons }: UnitView): boolean =>
  reasons.some(({ machine }) =>
    reasons.every((reason) => reason.machine !== machine || reason.constraint === "status"),
  );

/** Judges a unit that is being rolled back, because its new definition failed to start. */
function judgeUndone({ undone: _, ...unit }: UnitView, machines: readonly string[]): Verdict {
  const former = judge(unit, "launched", machines);
  return former.kind === "reached" ? { ...former, kind: "undone" } : former;
}

/** Judges a global unit on each of these machines that may run it. The first failure decides, then the slowest machine. */
function judgeGlobal(unit: UnitView, goal: Goal, machines: readonly string[]): Verdict {
  const refused = new Set(unit.reasons.filter((reason) => !isProblem(reason)).map(({ machine }) => machine));
  if (machines.length > 0 && machines.every((id) => refused.has(id))) return { kind: "unplaced", afterMs: 0 };

  const verdicts = machines
    .filter((id) => !refused.has(id))
    .map((id) => orProblem(unit, judgeOn(unit, id, goal), id));

  const failure = verdicts.find(({ kind }) => kind === "failed");
  if (failure !== undefined) return failure;
  if (verdicts.some(({ kind }) => kind === "waiting")) return waiting;

  return reached(Math.max(0, ...verdicts.map((verdict) => ("afterMs" in verdict ? verdict.afterMs : 0))));
}

/** Whether a step failed on the machine. Every other reason is a constraint that excludes the machine. */
const isProblem = (reason: Reason) => reason.constraint === "machine";

/** Turns `waiting` into another verdict if the reasons show that a person is needed, or that a step keeps failing. */
function orProblem(unit: UnitView, verdict: Verdict, machineId?: string): Verdict {
  if (verdict.kind === "waiting" && unit.reasons.some(({ constraint }) => constraint === "restore")) {
    return { kind: "unadopted", afterMs: adoptingMs };
  }

  if (verdict.kind === "waiting" && unit.reasons.some(({ constraint }) => constraint === "missing")) {
    return { kind: "lacking", afterMs: statusStableMs.failed };
  }

  const problem = unit.reasons.find(
    (reason) => isProblem(reason) && (machineId === undefined || reason.machine === machineId),
  );
  if (verdict.kind !== "waiting" || problem === undefined) return verdict;

  return failed(
    statusStableMs.completed,
    unit.observed.find(({ machine }) => machine.id === problem.machine),
  );
}

const observedOn = (unit: UnitView | undefined, machineId: string | undefined): Observed | undefined =>
  unit?.observed.find(({ machine }) => machine.id === machineId);

/**
 * The machine where a unit runs since its last start, even during a move or verification; undefined if none, or for a
 * global unit.
 */
export function runsOn(unit: UnitView | undefined): string | undefined {
  const on = observedOn(unit, unit?.machine?.id);
  return unit && on && statusOn(unit, on).state === "ready" ? on.machine.id : undefined;
}

function judgeOn(unit: UnitView, machineId: string, goal: Goal): Verdict {
  const on = observedOn(unit, machineId);
  if (on === undefined) return waiting;

  if (goal === "stopped") {
    // A command may write to the data until its repair has ended.
    const isStopped = on.stop === undefined ? isDown(on) : on.stop === "done";
    return isStopped && !unit.repair && unit.current !== "launched" ? reached() : waiting;
  }

  if (on.load === "not-found" || on.load === "unknown") return waiting;
  if (on.load !== "loaded") return failed(statusStableMs.failed, on);
  if (goal === "launched") return judgeLaunched(unit, on);
  if (goal === "replaced") return judgeReplaced(unit, on);

  const isReleasing = unit.desired !== "launched" && on.start === "due";
  return unit.current === "inactive" || isReleasing ? waiting : reached();
}

/** Judges the release of a unit that systemd had started. It need not keep running, and nobody waits for the end of a job. */
function judgeReplaced(unit: UnitView, on: Observed): Verdict {
  const { state, code } = statusOn(unit, on);
  if (code === "exited" || (unit.runsOnce && code === "activating")) return reached();
  if (state === "ready") return reached(statusStableMs.ready);

  return state === "failed" && code !== "step-failed" ? failed(statusStableMs.failed, on) : waiting;
}

function judgeLaunched(unit: UnitView, on: Observed): Verdict {
  if (unit.current !== "launched" && !unit.isGlobal) return waiting;

  const { state, code } = statusOn(unit, on);
  switch (code) {
    case "running":
      return reached(unit.type === "service" && !unit.replication ? statusStableMs.ready : 0);
    case "done":
      return reached();
    case "exited":
      return unit.pending === null ? reached(statusStableMs.completed) : waiting;
    case "process-failed":
      // The unit may be about to move because of the failure.
      return unit.pending === null
        ? failed(unit.isGlobal ? statusStableMs.completed : statusStableMs.failed, on)
        : waiting;
    case "given-up":
    case "check-unable":
      return failed(statusStableMs.failed, on);
    case "slow-start":
    case "unhealthy":
      return failed(unit.health?.isStarting ? Number.POSITIVE_INFINITY : recoveryMs, on);
    default:
      // The reasons may show a better cause than a failed step.
      return state === "failed" && code !== "step-failed" ? failed(statusStableMs.completed, on) : waiting;
  }
}

/** A state, and since when it has lasted without a break. */
interface Since {
  readonly what: string;
  readonly sinceMs: number;
}

/** How long a unit has been in its state. */
export interface Progress {
  /** The machine where it runs, even before the verdict is good; otherwise the good verdict. */
  readonly good: Since | undefined;
  /** The bad verdict. It stays while the unit is active for short moments, because a failing unit keeps restarting. */
  readonly bad: Since | undefined;
  /** Time until the verdict counts. */
  readonly leftMs: number;
}

export function trackProgress(
  before: Progress | undefined,
  unit: UnitView | undefined,
  verdict: Verdict,
  nowMs: number,
): Progress {
  const since = (last: Since | undefined, what: string): Since =>
    last?.what === what ? last : { what, sinceMs: nowMs };

  const isGood = verdict.kind === "reached" || verdict.kind === "undone";
  const what = runsOn(unit) ?? (isGood ? verdict.kind : undefined);
  const good = what === undefined ? undefined : since(before?.good, what);
  if (verdict.kind === "waiting") return { good, bad: before?.bad, leftMs: Number.POSITIVE_INFINITY };

  const bad = isGood ? before?.bad : since(before?.bad, `${verdict.kind} on ${unit?.machine?.id}`);
  const sinceMs = (isGood ? good : bad)?.sinceMs ?? nowMs;
  return { good, bad, leftMs: sinceMs + verdict.afterMs - nowMs };
}

/** Whether a unit runs although it is not launched, because systemd has started it. */
export const isStartedBySystemd = ({ desired, observed }: UnitView): boolean =>
  desired !== "launched" && observed.some((on) => on.active !== "unknown" && !isDown(on));

/** Whether a release restarts a unit that is not launched. A job may finish, unless it is exclusive. */
export const isRestartedByRelease = (unit: UnitView): boolean =>
  isStartedBySystemd(unit) && (!unit.runsOnce || unit.isExclusive);
