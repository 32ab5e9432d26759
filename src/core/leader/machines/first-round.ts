// A new leader inherits leases that are about to end. This file tells other work on the machines how long to wait, so
// that it does not delay the first renewals. lease.ts reports each machine whose renewal has ended.

import type { Clock } from "../../../util/clock.ts";
import { READY_MS_MAX } from "../decisions/machine-loss.ts";

/** The first renewals of a new leader. Other work on machines waits until every machine has been renewed. */
export interface FirstRound {
  /** Call it when this machine was renewed, or cannot be now. */
  done(machine: string): void;
  /** Resolves when `done` was called for every machine, or when the remaining ones take too long. */
  readonly over: Promise<void>;
}

/** A machine that waits for the first round must still become ready before it is suspected. In milliseconds. */
const FIRST_ROUND_MS_MAX = READY_MS_MAX / 2;

/**
 * Listing the units and reading the files of a hundred machines takes longer than a lease lasts. That work would delay the
 * remaining renewals, so the round continues beyond `limitMs` while it makes progress.
 */
export function createFirstRound(clock: Clock, machines: Iterable<string>, limitMs: number): FirstRound {
  const waiting = new Set(machines);
  const startMs = clock.now();
  let end = () => {};
  let cancel = () => {};

  const over = new Promise<void>((resolve) => {
    end = resolve;
  });

  const scheduleEnd = (): void => {
    cancel();
    const elapsedMs = clock.now() - startMs;
    const leftMs = Math.min(Math.max(limitMs - elapsedMs, limitMs / 2), FIRST_ROUND_MS_MAX - elapsedMs);

    if (waiting.size > 0 && leftMs > 0) cancel = clock.after(leftMs, end);
    else end();
  };

  scheduleEnd();

  const done = (machine: string): void => {
    if (waiting.delete(machine)) scheduleEnd();
  };

  return { done, over };
}
