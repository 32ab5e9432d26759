// systemd knows whether a process runs, but not whether it works. This file keeps the health of each unit in the
// leader's memory. It runs HealthCheck= on the unit's machine, and combines the result with the checks of the ports
// (controller/ports.ts) and with a start that takes too long. decisions/health.ts says when to check and what a result
// means.

import type { Placement } from "../../core/cluster/state.ts";
import type { LeaderContext } from "../../core/leader/context.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import type { Checks } from "../../core/leader/decisions/status.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { createRecoveryController, type RecoveryController } from "../../core/leader/recovery.ts";
import { type Crashes, createCrashLoopDetector, recordCrashes } from "./controller/crashes.ts";
import { unlessCutOff } from "./controller/cut-off.ts";
import { type EndedContainers, watchEndedContainers } from "./controller/ended-containers.ts";
import { watchIdleReleases } from "./controller/idle-releases.ts";
import { watchPausedContainers } from "./controller/paused-containers.ts";
import { createPortChecks, type PortChecks } from "./controller/ports.ts";
import { createRoles, type Roles } from "./controller/roles.ts";
import {
  addCheckResult,
  type CheckedHealth,
  currentHealth,
  decideHealth,
  type HealthAnswers,
  type HealthTask,
  idleHealth,
  isKnownDown,
  isStarting,
  isUnconfirmed,
  isVerifyingReload,
  lastReloadOf,
  lateHealth,
  pauseLocksOf,
  runningPlacement,
  unchecked,
  withStartPeriod,
} from "./decisions/health.ts";
import { worstHealth } from "./decisions/ports.ts";
import { afterPeers, decideFailure, decideRemedy } from "./decisions/recovery.ts";
import { activationPeriodMs, hasCompleted, wasHealthy } from "./decisions/slow-starts.ts";
import type { HealthOptions } from "./options.ts";
import { healthFailureOf } from "./state.ts";

/** Reports the units that remain activating for long, because no timeout of systemd may end that. */
function watchActivations(
  context: LeaderContext,
): LeaderComponent & { of(unit: string): CheckedHealth | undefined } {
  const { view, clock, situation } = context;
  const watches = new Map<string, { lateAfterMs?: number; cancel(): void }>();

  const look = (unit: string): void => {
    const periodMs = activationPeriodMs(situation(), unit);
    if (periodMs === undefined) {
      watches.get(unit)?.cancel();
      watches.delete(unit);
    } else if (!watches.has(unit)) {
      const cancel = clock.after(periodMs, () => {
        watches.set(unit, { lateAfterMs: periodMs, cancel });
        context.observed([unit]);
      });
      watches.set(unit, { cancel });
    }
  };

  return {
    look: (units) => {
      for (const unit of units) look(unit);
    },
    of: (name) => {
      const { lateAfterMs } = watches.get(name) ?? {};
      if (lateAfterMs === undefined || activationPeriodMs(situation(), name) === undefined) return undefined;

      const reason = `it has not become ready within ${lateAfterMs / 1000} s`;
      return view.catalog.get(name)?.rollsBackWhenLate
        ? { health: "unhealthy", reason }
        : lateHealth(view, name, reason);
    },
    end: () => {
      for (const { cancel } of watches.values()) cancel();
    },
  };
}

/** Runs the checks of HealthCheck= and Port= on the machines of the units, over the leader's connections. */
interface HealthChecks
  extends LeaderComponent,
    Pick<PortChecks, "warningOf">,
    Pick<EndedContainers, "settle"> {
  /**
   * The health of a unit on one machine, or else on the worst one. Undefined: it has no HealthCheck=, and nothing is wrong with its
   * ports. `unknown`: it does not run, or its machine is not ready.
   */
  of(unit: string, machine?: string): CheckedHealth | undefined;
  isUnconfirmed(unit: string): boolean;
  /** The same for clients that do not use a proxy. */
  readonly direct: Checks;
}

const noAnswers = (
  now: Situation,
  placement: Placement,
  options: HealthOptions,
  fromMs: number,
): HealthAnswers => ({
  generation: placement.generation,
  options,
  history: unchecked,
  wasHealthy: wasHealthy(now, placement),
  fromMs,
  atMs: 0,
});

function createHealthChecks(context: Leader): HealthChecks {
  const { view, clock, propose, situation } = context;
  const answers = new Map<string, HealthAnswers>();
  const ports = createPortChecks(context);
  const activations = watchActivations(context);
  const paused = watchPausedContainers(context);

  const check = async (unit: string, { placement, options }: Extract<HealthTask, { do: "check" }>) => {
    const { generation, machine } = placement;
    const known = answers.get(unit);
    const isKnown = known?.generation === generation && known.options === options;

    const before = isKnown ? known : noAnswers(situation(), placement, options, clock.now());
    answers.set(unit, before);
    const reloaded = lastReloadOf(situation(), unit);

    const result = await unlessCutOff(context, machine, (link) =>
      link.checkHealth(options.check, options.timeoutMs, pauseLocksOf(view, unit)),
    );
    if (!result || answers.get(unit) !== before) return;

    const atMs = clock.now();
    const isPaused = result.kind === "bad" && result.isPaused;
    const after = {
      ...before,
      fromMs: before.fromMs + (isPaused ? atMs - Math.max(before.atMs, before.fromMs) : 0),
      history: addCheckResult(
        before.history,
        result,
        withStartPeriod(view, unit, options),
        atMs - before.fromMs,
      ),
      atMs,
      reloaded,
    };

    answers.set(unit, after);
    const now = situation();
    const hasChanged = currentHealth(now, unit, before) !== currentHealth(now, unit, after);
    if (hasChanged || isVerifyingReload(view, unit)) context.observed([unit]);
  };

  const queue = createQueue<HealthTask>(context, {
    decide: (unit) => {
      const verdict = decideHealth(situation(), unit, answers.get(unit));
      return verdict.task?.do === "check" && releases.isPaused(unit) ? {} : verdict;
    },
    perform: async (unit, task) =>
      task.do === "check" ? check(unit, task) : void resultOf(await propose(task.command)),
  });

  const healthCheckOf = (unit: string): CheckedHealth | undefined => {
    const stalled = activations.of(unit) ?? paused.of(unit);
    if (stalled || !view.catalog.get(unit)?.flotilla.health) return stalled;

    const now = situation();
    if (hasCompleted(now, unit)) return undefined;

    const known = answers.get(unit);
    const reason = known?.history.reason ?? healthFailureOf(view.state, unit)?.reason ?? null;
    const isKnown = known !== undefined && runningPlacement(now, unit)?.generation === known.generation;
    if (!isKnown) return { health: "unknown", reason };

    const health = currentHealth(now, unit, known);
    return health === "unhealthy" && isStarting(view, unit, known)
      ? lateHealth(view, unit, reason)
      : { health, reason };
  };

  const healthWith = (unit: string, ofPorts: CheckedHealth | undefined): CheckedHealth | undefined =>
    // The ports come first: an answer to HealthCheck= means nothing until the port is known to be the unit's.
    ofPorts ? worstHealth([ofPorts, healthCheckOf(unit)]) : healthCheckOf(unit);

  const directHealth = (unit: string, machine?: string): CheckedHealth | undefined => {
    const ofPorts = ports.of(unit, machine);
    return healthWith(unit, ofPorts?.concernsOnlyProxies ? undefined : ofPorts);
  };

  const checkedHealth: HealthChecks["of"] = (unit, machine) => healthWith(unit, ports.of(unit, machine));
  const releases = watchIdleReleases(context, { healthChecks: { of: checkedHealth } });
  const ended = watchEndedContainers(context);
  const parts = [releases, queue, ports, activations, ended, paused];

  return {
    look: (units) => {
      for (const unit of units) if (answers.has(unit) && isKnownDown(situation(), unit)) answers.delete(unit);
      for (const part of parts) part.look(units);
    },
    of: (unit, machine) => {
      const health = checkedHealth(unit, machine);
      return health?.code === "slow-start" && releases.isIdle(unit) ? idleHealth(health) : health;
    },
    isUnconfirmed: (unit) => isUnconfirmed(situation(), unit, answers.get(unit)),
    warningOf: ports.warningOf,
    settle: ended.settle,
    direct: { healthChecks: { of: directHealth } },
    end: () => {
      for (const part of parts) part.end();
    },
  };
}

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly healthChecks: HealthChecks;
    readonly crashes: Crashes;
    readonly restarts: LeaderComponent;
    readonly roles: Roles;
    /** Acts on units that have failed. */
    readonly failures: RecoveryController;
    /** Acts on units that are unhealthy. */
    readonly remedies: RecoveryController;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    {
      name: "failures",
      watches: ["units"],
      create: (leader) =>
        createRecoveryController(leader, leader.plannedMoves, (now, unit) =>
          afterPeers(now, leader, unit, decideFailure(now, unit)),
        ),
    },
    { name: "healthChecks", watches: ["units"], create: createHealthChecks },
    { name: "crashes", watches: ["units"], create: recordCrashes },
    { name: "restarts", watches: ["units"], create: createCrashLoopDetector },
    {
      name: "remedies",
      watches: ["units"],
      create: (leader) =>
        createRecoveryController(leader, leader.plannedMoves, (now, unit) =>
          afterPeers(now, leader, unit, decideRemedy(now, unit)),
        ),
    },
    { name: "roles", watches: ["units"], create: createRoles },
  ],
};
