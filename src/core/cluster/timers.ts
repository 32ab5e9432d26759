import { type ApplyContext, decision, done } from "./command.ts";
import type { Answer, ClusterState } from "./state.ts";

/** Stamps outlive their timers, because `destroy` and `submit` is a common way to change a unit. */
const DESTROYED_MAX = 1_000;
/** A stamp further in the future than this comes from a wrong clock, in milliseconds. */
const SKEW_MS_MAX = 60_000;

/** Whether `stampMs` replaces the recorded stamp of the timer. */
export function isNewStamp({ timers }: ClusterState, unit: string, stampMs: number, nowMs: number): boolean {
  const recorded = timers.get(unit);
  return (
    recorded === undefined || stampMs > recorded || (stampMs < recorded && recorded > nowMs + SKEW_MS_MAX)
  );
}

export const timerCommands = {
  "timer-stamp": decision(noteStamp, { format: 8 }),
};

/** Records when a timer with Persistent= last elapsed, or was first started. */
function noteStamp(
  { state, at }: ApplyContext,
  { unit, stampMs }: { unit: string; stampMs: number },
): Answer {
  const { timers, units } = state;
  if (!isNewStamp(state, unit, stampMs, at)) return done();
  if (!timers.delete(unit)) {
    const destroyed = [...timers.keys()].filter((name) => !units.has(name));
    for (const oldest of destroyed.slice(0, -DESTROYED_MAX)) timers.delete(oldest);
  }
  timers.set(unit, stampMs);
  return done();
}
