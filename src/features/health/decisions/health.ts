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

/** The results of the checks of one start of a unit. Times are on the leader's clock, in milliseconds. */
export interface HealthAnswers {
  readonly generation: number;
  readonly options: HealthOptions;
  readonly checkup: Checkup;
  /** When the start was first seen. */
  readonly fromMs: number;
  /** When the last check ended. */
  readonly atMs: number;
}

export type HealthTask =
  | { readonly do: "check"; readonly placement: Placement; readonly options: HealthOptions }
  | { readonly do: "agree"; readonly command: Decision };

/** HealthCheck=: checks a running unit again and again, and records when its health has changed. */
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
  const ailment = healthFailureOf(now.view.state, unit);
  const hasChanged =
    (health === "unhealthy" && !ailment) || (health === "healthy" && hasFailedChecks(ailment));
  if (hasChanged && !isOutdated)
    return { task: { do: "agree", command: newHealth(now, placement, answers, health === "healthy") } };
  const againMs = answers.atMs + nextCheckMs(options, answers.checkup) - now.nowMs;
  return againMs > 0 ? { againMs } : { task: check };
}

export const currentHealth = ({ view }: Situation, unit: string, answers: HealthAnswers): Health =>
  healthOf(answers.checkup, answers.options, hasFailedChecks(healthFailureOf(view.state, unit)));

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

/** A service that keeps crashing may pass a check after each restart, so checks do not end an ailment of that kind. */
const hasFailedChecks = (ailment: HealthFailure | undefined): boolean =>
  ailment !== undefined && !ailment.isRestarting;

function newHealth(
  { view }: Situation,
  { unit, machine, bootId, generation }: Placement,
  { options, checkup }: HealthAnswers,
  isHealthy: boolean,
): Decision {
  const held = { machine, bootId, units: [{ unit, generation }] };
  const counts = options.onUnhealthy !== "none" && view.state.units.get(unit)?.desired === "launched";
  return { kind: "health", held, isHealthy, counts, reason: checkup.reason ?? "health check passed" };
}

/** The results of the checks of one start of a unit. */
interface Checkup {
  /** Failures in a row that count. */
  readonly failures: number;
  /** Checks in a row that could not be made. */
  readonly unable?: number;
  /** A check has succeeded since this start was first seen. */
  readonly hasSucceeded: boolean;
  /** Why the last check failed; null: it succeeded. */
  readonly reason: string | null;
}

/** How a unit is: `starting` until a check has succeeded, or enough have failed. `unable`: its checks cannot be made. */
export type Health = "starting" | "healthy" | "unhealthy" | "unable";

export const unchecked: Checkup = { failures: 0, hasSucceeded: false, reason: null };

/** The longest time between checks while a unit is not healthy, in milliseconds. */
const ANXIOUS_MS = 1_000;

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
export function examine(
  before: Checkup,
  result: CheckResult,
  { startPeriodMs }: HealthOptions,
  sinceMs: number,
): Checkup {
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

/** The unit's health. `isAiling` is what the members last agreed on. One success is enough to be healthy again. */
export function healthOf(checkup: Checkup, { retries }: HealthOptions, isAiling: boolean): Health {
  if (checkup.failures >= retries) return "unhealthy";
  if (isAiling && !(checkup.hasSucceeded && checkup.failures === 0)) return "unhealthy";
  if (checkup.hasSucceeded) return "healthy";
  return (checkup.unable ?? 0) >= UNABLE_MAX ? "unable" : "starting";
}

/** How long until the next check: shorter while something is wrong. */
export function nextCheckMs({ intervalMs }: HealthOptions, checkup: Checkup): number {
  const isCalm = checkup.hasSucceeded && checkup.reason === null;
  return isCalm ? intervalMs : Math.min(intervalMs, ANXIOUS_MS);
}

export interface CheckedHealth {
  readonly health: Health | "unknown";
  readonly reason: string | null;
  readonly code?: "port-taken" | "port-unreachable" | undefined;
  /** The unit listens properly, but the machine of a proxy cannot connect. */
  readonly concernsOnlyProxies?: boolean;
}

/** Without a machine: on any. */
export function crashLoopOf(state: ClusterState, unit: string, machine?: string): HealthFacts | undefined {
  const ailment = healthFailureOf(state, unit);
  if (!ailment?.isRestarting || (machine !== undefined && machine !== ailment.machine)) return undefined;
  return { status: "unhealthy", reason: ailment.reason, code: "crash-loop" };
}

export function checkOf({ healthChecks }: Checks, unit: string, machine?: string): HealthFacts | undefined {
  const checked = healthChecks.of(unit, machine);
  if (!checked) return undefined;
  const { health, reason, code } = checked;
  return health === "unable"
    ? { status: "unknown", reason, code: "check-unable" }
    : { status: health, reason, ...(code ? { code } : {}) };
}
