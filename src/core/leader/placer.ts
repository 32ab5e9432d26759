// Gives a machine to every unit that should have one. When something changes for such a unit, the placer asks the
// scheduler (../schedule/schedule.ts) and proposes the placement. For a unit that fits nowhere it keeps the reasons,
// which users see. It works in small batches, so that lease renewals are not delayed.

import { describeError } from "../../util/error.ts";
import type { Refusal } from "../schedule/refusal.ts";
import { choosePlacement } from "../schedule/schedule.ts";
import { isWanted } from "../schedule/wanted.ts";
import type { LeaderContext } from "./context.ts";

/** Delay before a rejected placement is decided again, in milliseconds. */
const RETRY_MS = 500;

/** The minimum time between two passes over all unplaced units, in milliseconds. There may be a thousand. */
const PASS_MS = 100;

/** Time slice before yielding to the event loop, in milliseconds. */
const TURN_MS = 5;

/**
 * The maximum number of placements that are proposed and not yet applied. A renewal waits until all committed entries are
 * applied, and a thousand would take a slow leader longer than a lease lasts.
 */
const PROPOSALS_MAX = 32;

/** Places units that are wanted and not placed, as soon as something changes for them. */
export interface Placer {
  /** Tries to place these units; with `all`, also every unit that found no machine before. */
  consider(units: Iterable<string>, all: boolean): void;
  /** Why a unit has no machine. */
  refusals(unit: string): readonly Refusal[];
  /** Whether a unit without a placement may get one in a moment. */
  isUndecided(unit: string): boolean;
  end(): void;
}

/** `settle` reconciles a unit on a machine. */
export function createPlacer(
  context: LeaderContext,
  settle: (unit: string, machine: string) => void,
): Placer {
  const { clock, view, propose, log } = context;
  const retrying = new Set<string>();
  const proposed = new Set<string>();
  const dirty = new Set<string>();
  const refused = new Map<string, readonly Refusal[]>();
  let passAtMs = Number.NEGATIVE_INFINITY;
  let proposals = 0;
  let isDue = false;
  let isRunning = false;
  let isOver = false;

  /** Proposes without waiting, so many units share one round of Raft. */
  const placeOne = (unit: string): void => {
    dirty.delete(unit);
    if (proposed.has(unit)) return;

    const choice = choosePlacement(view, unit);
    const group = view.catalog.group(unit);
    const wasRefused = group.some((name) => refused.has(name));

    for (const name of group) {
      dirty.delete(name);
      const isWaiting = choice.kind === "refused" && !view.state.placements.has(name) && isWanted(view, name);
      if (isWaiting) refused.set(name, choice.refusals);
      else refused.delete(name);
    }

    if (wasRefused || group.some((name) => refused.has(name))) context.observed(group);

    // A unit of the group may have to leave its machine first. That machine does not notice it by itself.
    if (choice.kind === "refused" && choice.refusals.some(({ constraint }) => constraint === "takeover")) {
      for (const { unit, machine } of group.flatMap((name) => view.state.placements.get(name) ?? [])) {
        settle(unit, machine);
      }
    }

    if (choice.kind !== "place") return;

    const { machine, units } = choice.decision;
    const names = units.map((placed) => placed.unit);
    for (const name of names) {
      proposed.add(name);
      view.expect(name, machine);
    }

    const failed = (problem: string): void => {
      // All pending proposals fail at the end of the term. The next leader considers all units again.
      if (isOver) return;

      log("info", `could not place the unit: ${problem}`, { unit });

      // The group may have been divided meanwhile.
      for (const name of names) retryLater(name);
    };

    proposals++;
    propose(choice.decision)
      .finally(() => {
        for (const name of names) {
          proposed.delete(name);
          view.expect(name, undefined);
        }

        if (proposals-- === PROPOSALS_MAX) consider([], false);
      })
      .then(
        (answer) => answer.ok || failed(answer.message),
        (error) => failed(describeError(error)),
      );
  };

  /** Schedules a retry, because the change that caused the refusal may have been handled already. */
  const retryLater = (unit: string): void => {
    if (!retrying.has(unit)) clock.after(RETRY_MS, () => retrying.delete(unit) && consider([unit], false));
    retrying.add(unit);
  };

  const reconsiderRefused = (): void => {
    const leftMs = passAtMs + PASS_MS - clock.now();
    if (leftMs > 0) {
      if (!isDue) clock.after(leftMs, () => consider([], !(isDue = false)));
      isDue = true;
      return;
    }

    passAtMs = clock.now();
    for (const unit of refused.keys()) dirty.add(unit);
  };

  const consider: Placer["consider"] = (units, all) => {
    for (const unit of units) dirty.add(unit);
    if (all && refused.size > 0) reconsiderRefused();
    if (isOver || isRunning) return;

    isRunning = true;
    const turnEndsMs = clock.now() + TURN_MS;
    for (const unit of dirty) {
      if (proposals === PROPOSALS_MAX) break;

      if (clock.now() > turnEndsMs) {
        clock.after(0, () => {
          isRunning = false;
          consider([], false);
        });
        return;
      }

      try {
        placeOne(unit);
      } catch (error) {
        // This may run while Raft applies an entry, which an error here must not disturb.
        log("error", `could not place the unit: ${describeError(error)}`, { unit });
        retryLater(unit);
      }
    }

    isRunning = false;
  };

  return {
    consider,
    refusals: (unit) => refused.get(unit) ?? [],
    isUndecided: (unit) => dirty.has(unit) || !refused.has(unit),
    end: () => void (isOver = true),
  };
}
