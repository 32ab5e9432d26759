// One failed check does not make a unit unhealthy, and a unit that is still starting gets more time. This file turns
// the series of results of HealthCheck= into the unit's health, and decides when to check next and when to record a
// change. ../controller.ts runs the checks, and recovery.ts acts on an unhealthy unit.

import type { Decision, PlacementRefs } from "../../../core/cluster/command.ts";
import type { ClusterState, Placement } from "../../../core/cluster/state.ts";
import { isReloaded } from "../../../core/cluster/unit-requests.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { type Checks, servingStatusOn } from "../../../core/leader/decisions/status.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { groupFilter } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { HealthFacts } from "../../../core/unit/status.ts";
import { pauseLockOf } from "../../datasets/options/data.ts";
import { isUnderWay } from "../../rollouts/state/rollouts.ts";
import type { HealthOptions } from "../options.ts";
import type { CheckResult } from "../scripts.ts";
import { type HealthFailure, healthFailureOf } from "../state.ts";
import { IDLE_LIMIT_MS } from "./idle-releases.ts";
import { hasCompleted, hasData, hasStartLimit } from "./slow-starts.ts";

/** The health checks of one start of a unit. Times are on the leader's clock. */
export interface HealthAnswers {
  readonly generation: number;
  readonly options: HealthOptions;
  readonly history: CheckHistory;
  /** It had been healthy before these checks. */
  readonly wasHealthy?: boolean;
  /** When the start was first seen, plus the time for which snapshots have paused it. */
  readonly fromMs: number;
  /** The last reload before the last check. */
  readonly reloaded?: number | undefined;
  /** When the last check ended. */
  readonly atMs: number;
}

export type HealthTask =
  | { readonly do: "check"; readonly placement: Placement; readonly options: HealthOptions }
  | { readonly do: "agree"; readonly command: Decision };

/** HealthCheck=: checks a running unit periodically, and records when its health has changed. */
export function decideHealth(
  now: Situation,
  unit: string,
  answers: HealthAnswers | undefined,
): Verdict<HealthTask> {
  const defined = now.view.catalog.get(unit)?.flotilla.health;
  const placement = defined && runningPlacement(now, unit);
  if (!placement) return {};

  if (hasCompleted(now, unit)) {
    const command = {
      kind: "health",
      held: refOf(placement),
      isHealthy: true,
      counts: false,
      reason: "it has completed",
    } as const;

    const isCurrent = placement === now.view.state.placements.get(unit);
    return isCurrent && healthFailureOf(now.view.state, unit) ? { task: { do: "agree", command } } : {};
  }

  // The process of an earlier start keeps its own check, and its results do not count against the next start.
  const isOutdated = placement !== now.view.state.placements.get(unit);
  const options = isOutdated && answers?.generation === placement.generation ? answers.options : defined;
  const check = { do: "check", placement, options } as const;
  if (answers?.generation !== placement.generation || answers.options !== options) return { task: check };

  const health = currentHealth(now, unit, answers);
  const failure = healthFailureOf(now.view.state, unit);

  const hasChanged =
    (health === "unhealthy" && !failure) || (health === "healthy" && hasFailedChecks(failure));
  if (hasChanged && !isOutdated) {
    return { task: { do: "agree", command: newHealth(now, placement, answers, health === "healthy") } };
  }

  const pauseMs = nextCheckMs(options, answers.history);
  const againMs =
    answers.atMs +
    (isVerifyingReload(now.view, unit) ? Math.min(pauseMs, RETRY_MS_MAX) : pauseMs) -
    now.nowMs;
  return againMs > 0 ? { againMs } : { task: check };
}

export const isVerifyingReload = (view: View, unit: string): boolean =>
  isReloaded(view.state.units.get(unit)) && isBeingVerified(view, unit);

/** The generation of the last reload that the unit's process has had. */
export const lastReloadOf = ({ view, machines }: Situation, unit: string): number | undefined =>
  machines.get(view.state.placements.get(unit)?.machine ?? "")?.units?.of(unit).reloaded;

/** Whether the checks have yet to confirm a reload. The unit keeps its clients meanwhile, but its release is not accepted. */
export const isUnconfirmed = (now: Situation, unit: string, answers: HealthAnswers | undefined): boolean =>
  answers !== undefined &&
  isVerifyingReload(now.view, unit) &&
  (answers.reloaded !== lastReloadOf(now, unit) || answers.history.reason !== null);

export const currentHealth = ({ view }: Situation, unit: string, answers: HealthAnswers): Health =>
  healthOf(answers.history, answers.options, hasFailedChecks(healthFailureOf(view.state, unit)));

/**
 * The placement of a unit that is up; undefined: it is not up, or its machine is not ready. While a restart waits for
 * `[X-Flotilla] After=`, the previous process still serves: the result then has the generation of that process.
 */
export function runningPlacement(now: Situation, unit: string): Placement | undefined {
  const { view, machines } = now;
  const placement = view.state.placements.get(unit);
  const seen = placement && machines.get(placement.machine)?.units?.of(unit);
  if (!placement || seen?.started === undefined) return undefined;
  if (servingStatusOn(now, unit, placement.machine).state !== "ready") return undefined;
  if (seen.started === placement.generation) return placement;

  return view.catalog.get(unit)?.flotilla.after.length
    ? { ...placement, generation: seen.started }
    : undefined;
}

/** Whether a unit is seen to be down in its present start. Earlier answers do not count any more then. */
export function isKnownDown(now: Situation, unit: string): boolean {
  const placement = now.view.state.placements.get(unit);
  const isSeen = placement && now.machines.get(placement.machine)?.units !== undefined;
  return !placement || (isSeen === true && !runningPlacement(now, unit));
}

/** A service in a crash loop may pass a check after each restart, so checks do not end that kind of failure. */
const hasFailedChecks = (failure: HealthFailure | undefined): boolean =>
  failure !== undefined && !failure.isRestarting;

/** Whether the unit has not been healthy since its start, and sets no limit for that. */
export const isStarting = ({ catalog }: View, unit: string, answers: HealthAnswers): boolean =>
  !answers.history.hasSucceeded && !answers.wasHealthy && !hasStartLimit(catalog.get(unit));

export const refOf = ({ unit, machine, bootId, generation }: Placement): PlacementRefs => ({
  machine,
  bootId,
  units: [{ unit, generation }],
});

function newHealth(
  { view }: Situation,
  placement: Placement,
  answers: HealthAnswers,
  isHealthy: boolean,
): Decision {
  const { unit } = placement;
  const isLate = isStarting(view, unit, answers);
  const hasRemedy = answers.options.onUnhealthy !== "none" && !(isLate && hasData(view.catalog, unit));

  return {
    kind: "health",
    held: refOf(placement),
    isHealthy,
    counts: hasRemedy && view.state.units.get(unit)?.desired === "launched",
    reason: answers.history.reason ?? "health check passed",
    ...(isLate && { isStarting: true }),
  };
}

interface CheckHistory {
  /** Consecutive failures, without those in the start period. */
  readonly failures: number;
  /** Checks in a row that could not be made. */
  readonly unable?: number;
  /** A check has succeeded since this start was first seen. */
  readonly hasSucceeded: boolean;
  /** Why the last check failed; null: it succeeded. */
  readonly reason: string | null;
}

/** `starting`: no check has succeeded yet, and too few have failed. `unable`: the checks cannot be run. */
type Health = "starting" | "healthy" | "unhealthy" | "unable";

export const unchecked: CheckHistory = { failures: 0, hasSucceeded: false, reason: null };

/** The longest time between checks while a unit is not healthy, in milliseconds. */
const RETRY_MS_MAX = 1_000;

/** After so many checks in a row that could not be made, the cause is not a lost connection or a busy sshd. */
export const UNABLE_MAX = 5;

/** Whether a release or a move waits for the unit to become ready. */
export const isBeingVerified = ({ state, arriving }: View, unit: string): boolean =>
  state.units.get(unit)?.trial !== undefined ||
  arriving.has(unit) ||
  [...state.rollouts.values()].some((rollout) => isUnderWay(rollout) && rollout.units.includes(unit));

/** The options with the start period that applies now. A release or a move is undone if its unit is late, so it gets longer. */
export const withStartPeriod = (view: View, unit: string, options: HealthOptions): HealthOptions =>
  isBeingVerified(view, unit) ? { ...options, startPeriodMs: options.verificationPeriodMs } : options;

const withSnapshots = groupFilter(({ flotilla }) => (flotilla.data ?? flotilla.backup) !== undefined);

/** The locks of the snapshots that may pause a unit, or another one of its group on which it depends. */
export function pauseLocksOf({ catalog }: View, unit: string): string[] {
  const members = withSnapshots(catalog, unit);
  const services = new Set([unit, ...members.filter((name) => catalog.get(name)?.flotilla.data)]);
  return members.length === 0 ? [] : [...services].map(pauseLockOf);
}

/** Adds one check, `sinceMs` after the start was first seen. */
export function addCheckResult(
  before: CheckHistory,
  result: CheckResult,
  { startPeriodMs }: HealthOptions,
  sinceMs: number,
): CheckHistory {
  switch (result.kind) {
    case "good":
      return { failures: 0, hasSucceeded: true, reason: null };
    case "unable":
      return { ...before, unable: (before.unable ?? 0) + 1, reason: result.reason };
    case "bad": {
      if (result.isPaused) return before;

      const isIgnored = !before.hasSucceeded && sinceMs < startPeriodMs;
      const failures = isIgnored ? 0 : before.failures + 1;
      return { failures, hasSucceeded: before.hasSucceeded, reason: result.reason };
    }
  }
}

/** `wasUnhealthy` is the recorded state. One success makes the unit healthy again. */
export function healthOf(history: CheckHistory, { retries }: HealthOptions, wasUnhealthy: boolean): Health {
  if (history.failures >= retries) return "unhealthy";
  if (wasUnhealthy && !(history.hasSucceeded && history.failures === 0)) return "unhealthy";
  if (history.hasSucceeded) return "healthy";

  return (history.unable ?? 0) >= UNABLE_MAX ? "unable" : "starting";
}

/** How long until the next check: shorter while something is wrong. */
export function nextCheckMs({ intervalMs }: HealthOptions, history: CheckHistory): number {
  const isPassing = history.hasSucceeded && history.reason === null;
  return isPassing ? intervalMs : Math.min(intervalMs, RETRY_MS_MAX);
}

export interface CheckedHealth {
  readonly health: Health | "unknown";
  readonly reason: string | null;
  readonly code?: "port-taken" | "port-unreachable" | "slow-start" | undefined;
  readonly isStarting?: true;
  /** The unit listens properly, but the machine of a proxy cannot connect. */
  readonly concernsOnlyProxies?: boolean;
}

/** The health of a unit that is past its start period, and has neither been healthy nor a limit for that. */
export const lateHealth = ({ catalog }: View, unit: string, reason: string | null): CheckedHealth => ({
  health: "unhealthy",
  reason,
  isStarting: true,
  code: hasData(catalog, unit) ? "slow-start" : undefined,
});

/** The health of a late unit whose release has stopped working. Unlike a slow start, it is a failure. */
export const idleHealth = (late: CheckedHealth): CheckedHealth => ({
  ...late,
  code: undefined,
  reason: `${late.reason}, and it has done no work for ${IDLE_LIMIT_MS / 60_000} min`,
});

/** Without `machine`, a crash loop on any machine counts. */
export function crashLoopOf(state: ClusterState, unit: string, machine?: string): HealthFacts | undefined {
  const failure = healthFailureOf(state, unit);
  if (!failure?.isRestarting || (machine !== undefined && machine !== failure.machine)) return undefined;
  return { status: "unhealthy", reason: failure.reason, code: "crash-loop" };
}

export function checkOf({ healthChecks }: Checks, unit: string, machine?: string): HealthFacts | undefined {
  const checked = healthChecks.of(unit, machine);
  if (!checked) return undefined;

  const { health, reason, code, isStarting } = checked;
  return health === "unable"
    ? { status: "unknown", reason, code: "check-unable" }
    : { status: health, reason, ...(code && { code }), ...(isStarting && { isStarting }) };
}
