import type { Decision } from "../../../core/cluster/command.ts";
import type { ClusterState, Placement } from "../../../core/cluster/state.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { type Checks, servingStatusOn } from "../../../core/leader/decisions/status.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { HealthFacts } from "../../../core/unit/status.ts";
import { isUnderWay } from "../../rollouts/state.ts";
import type { HealthOptions } from "../options.ts";
import type { CheckResult } from "../scripts.ts";
import { type HealthFailure, healthFailureOf } from "../state.ts";

/** The health checks of one start of a unit. Times are on the leader's clock. */
export interface HealthAnswers {
  readonly generation: number;
  readonly options: HealthOptions;
  readonly history: CheckHistory;
  /** When the start was first seen. */
  readonly fromMs: number;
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
  // The process of an earlier start keeps its own check, and its results do not count against the next start.
  const isOutdated = placement !== now.view.state.placements.get(unit);
  const options = isOutdated && answers?.generation === placement.generation ? answers.options : defined;
  const check = { do: "check", placement, options } as const;
  if (answers?.generation !== placement.generation || answers.options !== options) return { task: check };
  const health = currentHealth(now, unit, answers);
  const failure = healthFailureOf(now.view.state, unit);
  const hasChanged =
    (health === "unhealthy" && !failure) || (health === "healthy" && hasFailedChecks(failure));
  if (hasChanged && !isOutdated)
    return { task: { do: "agree", command: newHealth(now, placement, answers, health === "healthy") } };
  const againMs = answers.atMs + nextCheckMs(options, answers.history) - now.nowMs;
  return againMs > 0 ? { againMs } : { task: check };
}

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

function newHealth(
  { view }: Situation,
  { unit, machine, bootId, generation }: Placement,
  { options, history }: HealthAnswers,
  isHealthy: boolean,
): Decision {
  const held = { machine, bootId, units: [{ unit, generation }] };
  const counts = options.onUnhealthy !== "none" && view.state.units.get(unit)?.desired === "launched";
  return { kind: "health", held, isHealthy, counts, reason: history.reason ?? "health check passed" };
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
      const isStarting = !before.hasSucceeded && sinceMs < startPeriodMs;
      const failures = isStarting ? 0 : before.failures + 1;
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
  readonly code?: "port-taken" | "port-unreachable" | undefined;
  /** The unit listens properly, but the machine of a proxy cannot connect. */
  readonly concernsOnlyProxies?: boolean;
}

