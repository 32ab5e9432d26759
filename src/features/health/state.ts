import { type ApplyContext, decision, done, type Held } from "../../core/cluster/command.ts";
import type { UnitOnMachine, WithReason, Wording } from "../../core/cluster/event-kinds.ts";
import { FAILURES_MAX } from "../../core/cluster/failures.ts";
import type { StateHooks } from "../../core/cluster/hooks.ts";
import { heldChanged, isHeld } from "../../core/cluster/placements.ts";
import type { Answer, ClusterState } from "../../core/cluster/state.ts";

declare module "../../core/cluster/state.ts" {
  interface ClusterState {
    /** What is wrong with running units whose health is checked. */
    readonly ailments: Map<string, HealthFailure>;
  }
}

/** A unit that is unhealthy where it is placed: its health check fails, or the unit itself keeps failing. */
export interface HealthFailure {
  readonly machine: string;
  /** Of the placement: nothing is known yet about the next start. */
  readonly generation: number;
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly at: number;
  readonly reason: string;
  /** systemd restarts it, and it keeps failing. No check tells when that ends. */
  readonly isRestarting?: true;
}

export const healthCommands = {
  health: decision(noteHealth, { format: ({ isRestarting }) => isRestarting && 4 }),
};

/** What is wrong with the unit's present start; undefined: it is healthy, or nobody knows yet. */
export function healthFailureOf(state: ClusterState, unit: string): HealthFailure | undefined {
  const ailment = state.ailments.get(unit);
  const start = state.placements.get(unit) ?? state.units.get(unit);
  if (!ailment || !state.machines.has(ailment.machine)) return undefined;
  return ailment.generation === start?.generation ? ailment : undefined;
}

/** Like isHeld, for global units: they have no placement, but copies on all machines. */
function areCopies(state: ClusterState, { machine, bootId, units }: Held): boolean {
  const isCopy = ({ unit, generation }: Held["units"][number]) =>
    !state.placements.has(unit) && state.units.get(unit)?.generation === generation;
  return state.machines.get(machine)?.bootId === bootId && units.every(isCopy);
}

interface HealthChange {
  readonly held: Held;
  readonly isHealthy: boolean;
  readonly reason: string;
  /** Whether the failure is remembered, because something is done about it. */
  readonly counts: boolean;
  /** The unit itself fails, and systemd restarts it. */
  readonly isRestarting?: true;
}

/** A unit has become unhealthy, or is healthy again. Counted failures are remembered like those of OnFailure=. */
function noteHealth(ctx: ApplyContext, command: HealthChange): Answer {
  const { held, isHealthy, reason, counts, isRestarting } = command;
  if (!isHeld(ctx.state, held) && !(isRestarting && areCopies(ctx.state, held))) return heldChanged(held);
  const { machine } = held;
  for (const { unit, generation } of held.units) {
    ctx.changes.units.add(unit);
    if (isHealthy) {
      ctx.state.ailments.delete(unit);
      ctx.tell({ kind: "healthy", unit, machine });
      continue;
    }
    const ailment = { machine, generation, at: ctx.at, reason };
    ctx.state.ailments.set(unit, isRestarting ? { ...ailment, isRestarting } : ailment);
    ctx.tell({ kind: "unhealthy", unit, machine, reason });
    const before = ctx.state.failures.get(unit) ?? [];
    if (!counts || before.at(-1)?.generation === generation) continue;
    ctx.state.failures.set(unit, [...before, { machine, generation, at: ctx.at }].slice(-FAILURES_MAX));
  }
  return done();
}

declare module "../../core/cluster/event-kinds.ts" {
  interface EventFields extends HealthEvents {}
}

interface HealthEvents {
  healthy: UnitOnMachine;
  unhealthy: UnitOnMachine & WithReason;
}

export const healthWording: Wording<keyof HealthEvents> = {
  healthy: ({ unit, machine }) => `${unit} is healthy again on machine ${machine}`,
  unhealthy: ({ unit, machine, reason }) => `${unit} is unhealthy on machine ${machine}: ${reason}`,
};

declare module "../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof healthCommands> {}
}

export const hooks: StateHooks = {
  initial: () => ({ ailments: new Map() }),
  commands: healthCommands,
  wording: healthWording,
  released: ({ state }, { unit }) => {
    state.ailments.delete(unit);
  },
  noLongerGlobal: ({ state }, units) => {
    for (const unit of units) state.ailments.delete(unit);
  },
  maintenanceEnded: ({ state, changes }) => {
    // Moves of unhealthy units have waited.
    for (const unit of state.ailments.keys()) changes.units.add(unit);
  },
};
