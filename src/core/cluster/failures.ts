import { type ApplyContext, decision, done, type Held } from "./command.ts";
import { earlierTexts } from "./hooks.ts";
import { heldChanged, isHeld } from "./placements.ts";
import type { Answer } from "./state.ts";

/** How many failures of one unit are remembered. */
export const FAILURES_MAX = 20;

/** A unit failed where it was placed, and systemd does not start it again. */
export interface Failure {
  readonly machine: string;
  /** Of the placement: each start fails at most once. */
  readonly generation: number;
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly at: number;
}

/** Why a launched unit is not started anywhere, until somebody asks for it again. */
export interface Rest {
  readonly kind: "done" | "given-up";
  readonly reason: string;
}

export const failureCommands = {
  done: decision(noteDone),
  failed: decision(noteFailure),
};

/** A unit that runs once has ended well. */
function noteDone(ctx: ApplyContext, { held }: { held: Held }): Answer {
  if (!isHeld(ctx.state, held)) return heldChanged(held);
  const reason =
    earlierTexts(ctx.state).completedOn?.(held.machine) ??
    `completed successfully on machine ${held.machine}`;
  for (const { unit } of held.units) {
    ctx.state.rests.set(unit, { kind: "done", reason });
    ctx.state.failures.delete(unit);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "done", unit, machine: held.machine });
  }
  return done();
}

/** Remembers a failure across moves and leaders. `givesUp` is the reason to leave the unit alone from now on. */
function noteFailure(ctx: ApplyContext, { held, givesUp }: { held: Held; givesUp: string | null }): Answer {
  if (!isHeld(ctx.state, held)) return heldChanged(held);
  const { machine } = held;
  for (const { unit, generation } of held.units) {
    const before = ctx.state.failures.get(unit) ?? [];
    // Its health check may have counted this start already.
    const isKnown = before.at(-1)?.generation === generation;
    if (isKnown && (givesUp === null || ctx.state.rests.has(unit))) continue;
    if (!isKnown)
      ctx.state.failures.set(unit, [...before, { machine, generation, at: ctx.at }].slice(-FAILURES_MAX));
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "failed", unit, machine });
    if (givesUp === null) continue;
    ctx.state.rests.set(unit, { kind: "given-up", reason: givesUp });
    ctx.tell({ kind: "given-up", unit, machine, reason: givesUp });
  }
  return done();
}

/** Somebody asks for the unit or changes its contents, so what happened before does not count any more. */
export function forgetFailures({ state, changes }: ApplyContext, unit: string): void {
  const hadFailures = state.failures.delete(unit);
  const hasRested = state.rests.delete(unit);
  if (hadFailures || hasRested) changes.units.add(unit);
}
