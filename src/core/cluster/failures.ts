// The results of units that have ended: completed jobs, and failures that count for OnFailure=.

import { type ApplyContext, decision, done, type PlacementRefs } from "./command.ts";
import { arePlacementsCurrent, placementsChanged } from "./placements.ts";
import type { Answer } from "./state.ts";

/** The number of failures that are kept for one unit. */
export const FAILURES_MAX = 20;

/** A failure of a placed unit that systemd does not restart. */
export interface Failure {
  readonly machine: string;
  /** The generation of the failed start. Each start is counted at most once. */
  readonly generation: number;
  /** Milliseconds since the epoch on the proposer's clock. */
  readonly at: number;
}

/** Why a launched unit is no longer started: it has completed, or has failed too often. A new request clears this. */
export interface Rest {
  readonly kind: "done" | "given-up";
  readonly reason: string;
}

export const failureCommands = {
  done: decision(noteDone),
  failed: decision(noteFailure),
};

/** Records that a unit that runs once has completed successfully. */
function noteDone(ctx: ApplyContext, { held: placed }: { held: PlacementRefs }): Answer {
  if (!arePlacementsCurrent(ctx.state, placed)) return placementsChanged(placed);

  const reason = `completed successfully on machine ${placed.machine}`;

  for (const { unit } of placed.units) {
    ctx.state.rests.set(unit, { kind: "done", reason });
    ctx.state.failures.delete(unit);
    ctx.changes.units.add(unit);
    ctx.tell({ kind: "done", unit, machine: placed.machine });
  }

  return done();
}

/** Records a failure, so that it survives moves and leader changes. `givesUp` is the reason to stop retrying, if any. */
function noteFailure(
  ctx: ApplyContext,
  { held: placed, givesUp }: { held: PlacementRefs; givesUp: string | null },
): Answer {
  if (!arePlacementsCurrent(ctx.state, placed)) return placementsChanged(placed);

  const { machine } = placed;
  for (const { unit, generation } of placed.units) {
    const before = ctx.state.failures.get(unit) ?? [];

    // Its health check may have counted this start already.
    const isKnown = before.at(-1)?.generation === generation;
    if (isKnown && (givesUp === null || ctx.state.rests.has(unit))) continue;

    if (!isKnown) {
      ctx.state.failures.set(unit, [...before, { machine, generation, at: ctx.at }].slice(-FAILURES_MAX));
    }

    ctx.changes.units.add(unit);
    ctx.tell({ kind: "failed", unit, machine });
    if (givesUp === null) continue;

    ctx.state.rests.set(unit, { kind: "given-up", reason: givesUp });
    ctx.tell({ kind: "given-up", unit, machine, reason: givesUp });
  }

  return done();
}

/** Clears the unit's failures and completion, because a user has requested it again or changed its definition. */
export function forgetFailures({ state, changes }: ApplyContext, unit: string): void {
  const hadFailures = state.failures.delete(unit);
  const hasRested = state.rests.delete(unit);
  if (hadFailures || hasRested) changes.units.add(unit);
}
