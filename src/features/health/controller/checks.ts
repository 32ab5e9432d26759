import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Checks } from "../../../core/leader/decisions/status.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import {
  type CheckedHealth,
  currentHealth,
  decideHealth,
  examine,
  type HealthAnswers,
  type HealthTask,
  isKnownDown,
  runningPlacement,
  unchecked,
  withStartPeriod,
} from "../decisions/health.ts";
import { worstHealth } from "../decisions/port-health.ts";
import { healthFailureOf } from "../state/health.ts";
import { createPortChecks } from "./ports.ts";

/** Runs the checks of HealthCheck= and Port= on the machines of the units, over the leader's connections. */
export interface HealthChecks extends Part {
  /**
   * The health of a unit on one machine, or else on the worst one. Undefined: it has no HealthCheck=, and nothing is wrong with its
   * ports. `unknown`: it does not run, or its machine is not ready.
   */
  of(unit: string, machine?: string): CheckedHealth | undefined;
  /** The same for clients that do not use a proxy. */
  readonly direct: Checks;
}

export function createHealthChecks(context: LeaderContext): HealthChecks {
  const { view, clock, propose, controllers, situation } = context;
  const answers = new Map<string, HealthAnswers>();
  const ports = createPortChecks(context);

  const check = async (unit: string, { placement, options }: Extract<HealthTask, { do: "check" }>) => {
    const { generation, machine } = placement;
    const known = answers.get(unit);
    const isKnown = known?.generation === generation && known.options === options;
    const before = isKnown
      ? known
      : { generation, options, checkup: unchecked, fromMs: clock.now(), atMs: 0 };
    answers.set(unit, before);
    const result = await controllers.get(machine)?.link?.checkHealth(options.check, options.timeoutMs);
    if (!result || answers.get(unit) !== before) return;
    const atMs = clock.now();
    const after = {
      ...before,
      checkup: examine(before.checkup, result, withStartPeriod(view, unit, options), atMs - before.fromMs),
      atMs,
    };
    answers.set(unit, after);
    const now = situation();
    if (currentHealth(now, unit, before) !== currentHealth(now, unit, after)) context.observed([unit]);
  };
  const queue = createQueue<HealthTask>(context, {
    decide: (unit) => decideHealth(situation(), unit, answers.get(unit)),
    perform: async (unit, task) =>
      task.do === "check" ? check(unit, task) : void resultOf(await propose(task.command)),
  });
  const healthCheckOf = (unit: string): CheckedHealth | undefined => {
    if (!view.catalog.get(unit)?.flotilla.health) return undefined;
    const now = situation();
    const known = answers.get(unit);
    const reason = known?.checkup.reason ?? healthFailureOf(view.state, unit)?.reason ?? null;
    const isKnown = known !== undefined && runningPlacement(now, unit)?.generation === known.generation;
    return { health: isKnown ? currentHealth(now, unit, known) : "unknown", reason };
  };
  const healthWith = (unit: string, ofPorts: CheckedHealth | undefined): CheckedHealth | undefined =>
    // The ports come first: an answer to HealthCheck= means nothing until the port is known to be the unit's.
    ofPorts ? worstHealth([ofPorts, healthCheckOf(unit)]) : healthCheckOf(unit);
  const directHealth = (unit: string, machine?: string): CheckedHealth | undefined => {
    const ofPorts = ports.of(unit, machine);
    return healthWith(unit, ofPorts?.concernsOnlyProxies ? undefined : ofPorts);
  };
  return {
    look: (units) => {
      for (const unit of units) if (answers.has(unit) && isKnownDown(situation(), unit)) answers.delete(unit);
      queue.look(units);
      ports.look(units);
    },
    of: (unit, machine) => healthWith(unit, ports.of(unit, machine)),
    direct: { healthChecks: { of: directHealth } },
    end: () => {
      queue.end();
      ports.end();
    },
  };
}
