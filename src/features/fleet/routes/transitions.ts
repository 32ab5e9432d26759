// fleet's agents took a moment to act, and its client relies on that. For a restart it requests a stop, polls until the
// unit is launched, and requests a start. After creating a unit, it polls until that is inactive. If it missed such a
// state, it would wait forever, so the leader goes on reporting it for a moment.

import type { Desired } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";

/** The former state lasts REPORTED_MS. If no client has asked by then, it lasts until the first does, at most UNASKED_MS. */
const REPORTED_MS = 600;
const UNASKED_MS = 3_000;

/** A start later than this after a stop is no restart. */
const RESTART_MS = 30_000;

interface Transition {
  readonly from: Desired;
  readonly atMs: number;
  /** The units that were stopped because they require this one. */
  readonly users: Set<string>;
  wasReported: boolean;
}

const transitions = new WeakMap<Leader, Map<string, Transition>>();

const ageOf = ({ atMs }: Transition): number => performance.now() - atMs;

function transitionsOf(leader: Leader): Map<string, Transition> {
  const known = transitions.get(leader) ?? new Map<string, Transition>();
  transitions.set(leader, known);

  for (const [name, transition] of known) if (ageOf(transition) > RESTART_MS) known.delete(name);
  return known;
}

export function beginTransition(
  leader: Leader,
  unit: string,
  from: Desired,
  users: readonly string[] = [],
): void {
  transitionsOf(leader).set(unit, {
    from,
    atMs: performance.now(),
    users: new Set(users),
    wasReported: false,
  });
}

/** The state to report to the client that asks now, if it is still the former one. */
export function formerState(leader: Leader, unit: string): Desired | undefined {
  const known = transitionsOf(leader);
  const transition = known.get(unit);

  if (!transition || ageOf(transition) > (transition.wasReported ? REPORTED_MS : UNASKED_MS)) {
    known.delete(unit);
    return undefined;
  }

  transition.wasReported = true;
  return transition.from;
}

/** Follows each request for a unit. If no client has seen the end of its stop, returns the units that stopped with it. */
export function endTransition(leader: Leader, unit: string): string[] {
  const known = transitionsOf(leader);
  const stopped = [...(known.get(unit)?.users ?? [])];

  known.delete(unit);
  for (const { users } of known.values()) users.delete(unit);
  return stopped;
}
