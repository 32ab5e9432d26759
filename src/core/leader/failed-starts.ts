// A failover is not over when the unit is placed, because the unit may fail to start on its new machine. This part of
// the leader watches for that, and tries another machine.

import { describeError, FlotillaError } from "../../util/error.ts";
import { placementNumberOf } from "../cluster/placement-history.ts";
import {
  type Attempt,
  decideFailover,
  type OnwardMove,
  observeAttempt,
  triedMachines,
} from "./decisions/failed-starts.ts";
import { startingPeer } from "./decisions/slow-starts.ts";
import type { Leader } from "./leader.ts";
import { moveGroup } from "./planned-moves.ts";
import { resultOf } from "./propose.ts";
import { createQueue, type LeaderComponent } from "./queue.ts";

/** A new leader cannot know whether a unit has run since its failover. It assumes so after this time, in milliseconds. */
const RECENT_MS = 300_000;

/** Follows each failover until the unit runs, and continues it on another machine if the unit cannot start. */
export function followFailovers(context: Leader): LeaderComponent {
  const { view, clock, situation, propose, plannedMoves } = context;
  const { placements, units, stays, rests } = view.state;
  const attempts = new Map<string, { readonly placementNumber: number; readonly attempt: Attempt }>();

  const observe = (unit: string): void => {
    const placement = placements.get(unit);

    // A job may have done half of its work, so it is not started again.
    const isService =
      units.get(unit)?.desired === "launched" && !view.catalog.get(unit)?.runsOnce && !rests.has(unit);
    if (!placement || !isService || !triedMachines(stays.get(unit) ?? [])) return void attempts.delete(unit);

    const placementNumber = placementNumberOf(placement);
    const known = attempts.get(unit);
    const before =
      known?.placementNumber === placementNumber
        ? known.attempt
        : { isComplete: clock.wall() - placement.since > RECENT_MS };

    const seen = observeAttempt(situation(), placement, before);
    const awaitsPeer = !!seen.failure && !!startingPeer(situation(), context, unit, placement.machine);
    const attempt = awaitsPeer ? { ...seen, awaitsPeer, failingSinceMs: undefined } : seen;
    attempts.set(unit, { placementNumber, attempt });
  };

  const queue = createQueue<OnwardMove>(context, {
    decide: (unit) => {
      observe(unit);
      const [placement, known] = [placements.get(unit), attempts.get(unit)];
      return placement && known ? decideFailover(situation(), placement, known.attempt) : {};
    },
    perform: async (unit, { targets, reason }) => {
      const problems: string[] = [];
      for (const to of targets) {
        try {
          await moveGroup(plannedMoves, { unit, to, reason, isJudged: false }, async (command) =>
            resultOf(await propose({ ...command, isFailover: true })),
          );
          return;
        } catch (error) {
          if (!(error instanceof FlotillaError) || error.code !== "move-refused") throw error;
          problems.push(describeError(error));
        }
      }

      throw new FlotillaError("move-refused", `the failover cannot continue: ${problems.join("; ")}`);
    },
  });

  return {
    look: (changed) => {
      const names = [...changed];

      // The queue does not decide while a move is under way or has failed, but every change of state counts.
      for (const unit of names) observe(unit);
      const followed = names.filter((unit) => attempts.get(unit)?.attempt.isComplete === false);

      // A unit queue reports a problem just before it records it, so the decision waits for that.
      if (followed.length > 0) queueMicrotask(() => queue.look(followed));
    },
    end: queue.end,
  };
}
