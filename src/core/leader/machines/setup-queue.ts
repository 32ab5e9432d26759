import pLimit from "p-limit";
import type { Clock } from "../../../util/clock.ts";

/**
 * Lets a new leader set up only a few machines at a time. A setup costs both sides as much as hundreds of renewals, so all at
 * once would starve the renewals and Raft, above all if the machines share processors.
 */
export type SetupQueue = () => SetupTurn;

/** One machine's place in the queue. */
interface SetupTurn {
  /** Joins the queue. Resolves when the turn begins, or at once after `leave`. */
  wait(): Promise<void>;
  /** Ends the turn, or the wait for it. */
  leave(): void;
}

/** A slow machine holds up the next one for at most this long, in milliseconds. */
const TURN_MS = 1_000;
const TURNS_MAX = 8;

const concurrencyFor = (machines: number): number => Math.max(4, Math.ceil(machines / TURNS_MAX));

/** The longest wait for a turn in a cluster of this size, in milliseconds. */
export const setupWaitMsMax = (machines: number): number =>
  Math.floor((machines - 1) / concurrencyFor(machines)) * TURN_MS;

export function createSetupQueue(clock: Clock, machines: number): SetupQueue {
  const inTurn = pLimit(concurrencyFor(machines));
  return () => {
    let leave = () => {};
    const left = new Promise<void>((resolve) => {
      leave = resolve;
    });

    const wait = () =>
      new Promise<void>((begin) => {
        void left.then(begin);
        void inTurn(() => {
          begin();
          return left.then(clock.after(TURN_MS, leave));
        });
      });

    return { wait, leave };
  };
}
