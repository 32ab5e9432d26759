// The results of health checks stay in the leader's memory, but the fact that a unit has become unhealthy is
// replicated. A new leader then knows of it, and the change makes exactly one event. This file has that record and its
// commands.

import { type ApplyContext, decision, done, type PlacementRefs } from "../../core/cluster/command.ts";
import type { UnitOnMachine, WithReason, Wording } from "../../core/cluster/events.ts";
import { FAILURES_MAX } from "../../core/cluster/failures.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { recordEarlierFailure } from "../../core/cluster/placement-history.ts";
import { arePlacementsCurrent, placementsChanged } from "../../core/cluster/placements.ts";
import { inForce } from "../../core/cluster/replay.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";
import { wholeText } from "../../core/unit/attachment.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** The health failures of running units, by unit. The key is stored under this name. */
    readonly ailments: Map<string, HealthFailure>;
    /** The hashes that units with Port= had when the cluster began to check ports, by unit. */
    readonly earlierDefinitions: Map<string, string>;
  }
}

/** A unit that is unhealthy where it is placed: its health check fails, or the unit itself keeps failing. */
export interface HealthFailure {
  readonly machine: string;
  /** The start that is unhealthy. The failure does not apply to a later one. */
  readonly generation: number;
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly at: number;
  readonly reason: string;
  /** The unit is in a crash loop, which a successful check does not end. */
  readonly isRestarting?: true;
  /** How long a run must last to end the crash loop, for a leader that has not seen the earlier runs. */
  readonly steadyMs?: number;
  /** No check has succeeded since the start, and the unit sets no limit for that. */
  readonly isStarting?: true;
}

/** The recorded health failures, by unit. They include those of earlier starts, which `healthFailureOf` leaves out. */
const healthFailures = (state: ClusterState): Map<string, HealthFailure> => state.ailments;

/** The health failure of the unit's current start; undefined if it is healthy or has not been checked. */
export function healthFailureOf(state: ClusterState, unit: string): HealthFailure | undefined {
  const failure = healthFailures(state).get(unit);
  const start = state.placements.get(unit) ?? state.units.get(unit);
  if (!failure || !state.machines.has(failure.machine)) return undefined;

  return failure.generation === start?.generation ? failure : undefined;
}

/** Whether a unit is unchanged since an earlier release, which may not have checked its ports. */
export const isEarlierDefinition = (state: ClusterState, unit: string): boolean =>
  !inForce(state, "earlier-definitions") ||
  state.earlierDefinitions.get(unit) === state.units.get(unit)?.hash;

/** Like `arePlacementsCurrent`, for global units, which have no placement. */
function areGlobalUnitsCurrent(state: ClusterState, { machine, bootId, units }: PlacementRefs): boolean {
  const isCurrent = ({ unit, generation }: PlacementRefs["units"][number]) =>
    !state.placements.has(unit) && state.units.get(unit)?.generation === generation;

  return state.machines.get(machine)?.bootId === bootId && units.every(isCurrent);
}

interface HealthChange {
  readonly held: PlacementRefs;
  readonly isHealthy: boolean;
  readonly reason: string;
  /** Whether the failure counts toward OnFailureLimit=, because it causes a restart or a move. */
  readonly counts: boolean;
  /** The unit is in a crash loop. */
  readonly isRestarting?: true;
  readonly steadyMs?: number;
  readonly isStarting?: true;
}

/** A unit has become unhealthy, or is healthy again. Counted failures are remembered like those of OnFailure=. */
function noteHealth(ctx: ApplyContext, command: HealthChange): Answer {
  const { held: placed, isHealthy, reason, counts, isRestarting, steadyMs, isStarting } = command;
  if (
    !arePlacementsCurrent(ctx.state, placed) &&
    !(isRestarting && areGlobalUnitsCurrent(ctx.state, placed))
  ) {
    return placementsChanged(placed);
  }

  const { machine } = placed;
  for (const { unit, generation } of placed.units) {
    ctx.changes.units.add(unit);
    if (isHealthy) {
      healthFailures(ctx.state).delete(unit);
      ctx.tell({ kind: "healthy", unit, machine });
      continue;
    }

    const failure = { machine, generation, at: ctx.at, reason, ...(isStarting && { isStarting }) };
    healthFailures(ctx.state).set(
      unit,
      isRestarting ? { ...failure, isRestarting, ...(steadyMs && { steadyMs }) } : failure,
    );

    ctx.tell({ kind: "unhealthy", unit, machine, reason });
    const before = ctx.state.failures.get(unit) ?? [];
    if (!counts || before.at(-1)?.generation === generation) continue;

    ctx.state.failures.set(unit, [...before, { machine, generation, at: ctx.at }].slice(-FAILURES_MAX));
  }

  return done();
}

declare module "../../core/cluster/events.ts" {
  interface EventFields extends HealthEvents {}
}

interface HealthEvents {
  /** `result` and `status` are systemd's Result and ExecMainStatus. */
  crashed: UnitOnMachine & { result: string; status: number };
  healthy: UnitOnMachine;
  unhealthy: UnitOnMachine & WithReason;
}

export function describeResult(result: string, status: number): string {
  if (result === "oom-kill") return "oom-kill: killed for lack of memory";
  if (status !== 0 && result === "exit-code") return `exit status ${status}`;
  return status !== 0 && ["signal", "core-dump"].includes(result) ? `killed by signal ${status}` : result;
}

function noteCrash(ctx: ApplyContext, { unit, machine, result, status }: HealthEvents["crashed"]): Answer {
  ctx.tell({ kind: "crashed", unit, machine, result, status });
  return done();
}

const wording: Wording<keyof HealthEvents> = {
  crashed: ({ unit, machine, result, status }) =>
    `${unit} failed on machine ${machine} (${describeResult(result, status)}), and systemd restarts it`,
  healthy: ({ unit, machine }) => `${unit} is healthy again on machine ${machine}`,
  unhealthy: ({ unit, machine, reason }) => `${unit} is unhealthy on machine ${machine}: ${reason}`,
};

const commands = {
  crashed: decision(noteCrash),
  health: decision(noteHealth),
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ ailments: new Map(), earlierDefinitions: new Map() }),
  commands,
  wording,
  released: ({ state }, { unit, generation }) => {
    const failure = healthFailures(state).get(unit);
    if (failure?.isRestarting && failure.generation === generation) recordEarlierFailure(state, unit);
    healthFailures(state).delete(unit);
  },
  formatRaised: ({ state }, format) => {
    if (inForce({ format }, "earlier-definitions") || !inForce(state, "earlier-definitions")) return;

    for (const { name, hash, text, files = [] } of state.units.values()) {
      if (/^[^\S\n\r\u2028\u2029]*Port\s*=/m.test(wholeText(text, files)))
        state.earlierDefinitions.set(name, hash);
    }
  },
  destroyed: ({ state }, unit) => void state.earlierDefinitions.delete(unit),
  noLongerGlobal: ({ state }, units) => {
    for (const unit of units) healthFailures(state).delete(unit);
  },
  maintenanceEnded: ({ state, changes }) => {
    // Moves of unhealthy units have waited.
    for (const unit of healthFailures(state).keys()) changes.units.add(unit);
  },
};
