import type { Leader } from "../../core/leader/leader.ts";

/**
 * How long a unit is still reported as launched after an order to stop it, in milliseconds. This lasts REPORTED_MS; if no client has
 * asked for the unit by then, it lasts until the first one asks, at most UNASKED_MS. fleet's agents took a moment to stop a unit,
 * and its client relies on that: for a restart it orders a stop, polls until the unit is launched, and orders a start. If it
 * polled too late, it would wait forever.
 */
const REPORTED_MS = 600;
const UNASKED_MS = 3_000;

interface Stop {
  readonly atMs: number;
  wasReported: boolean;
}

const stops = new WeakMap<Leader, Map<string, Stop>>();

const isOver = ({ atMs, wasReported }: Stop): boolean =>
  performance.now() - atMs > (wasReported ? REPORTED_MS : UNASKED_MS);

export function noteStop(leader: Leader, unit: string): void {
  const known = stops.get(leader) ?? new Map<string, Stop>();
  for (const [name, stop] of known) if (isOver(stop)) known.delete(name);
  stops.set(leader, known.set(unit, { atMs: performance.now(), wasReported: false }));
}

/** Whether to report the unit as launched to the client that asks for it now. */
export function reportAsLaunched(leader: Leader, unit: string): boolean {
  const stop = stops.get(leader)?.get(unit);
  if (!stop || isOver(stop)) return false;
  stop.wasReported = true;
  return true;
}

/** The unit has a new desired state, so its last stop no longer matters. */
export const forgetStop = (leader: Leader, unit: string): void => void stops.get(leader)?.delete(unit);
