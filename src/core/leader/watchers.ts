// Long polls and the leader's own tasks wait until something changes for certain units. Watchers number each change
// with a revision, and wake those who wait for the units concerned. `awaitChange` is the usual way to wait for a
// condition.

import { type Clock, sleep } from "../../util/clock.ts";
import { BATCH_UNITS } from "./backlog.ts";

/** Revisions of one term lie below those of the next. */
const REVISIONS_PER_TERM = 2 ** 32;

/** How many names are remembered with their last change. Without a limit, short-lived units would fill the memory. */
const NAMES_MAX = 100_000;

/** How long changes of many units are gathered, in milliseconds. Examining all units after each change would be quadratic. */
const GATHER_MS = 50;

/** Lets clients wait for changes. Revisions grow, and are only compared within one term. */
export interface Watchers {
  /** The revision of the newest change. */
  revision(): number;
  /** Records that these units have changed, and wakes their waiters. */
  touch(units: Iterable<string>): void;
  touchMachines(machines: Iterable<string>): void;
  /** Records that any unit may have changed, without waking waiters. */
  invalidate(): void;
  /** A number that grows when this unit may have changed; without a unit, when any unit may have. */
  stamp(unit?: string): number;
  /** A number that grows when units may have been added or removed. */
  stirred(): number;
  /**
   * Resolves when one of these units has changed after `revision`; an empty list stands for all units. Resolves at once if the
   * revision is another leader's.
   */
  changed(units: readonly string[], revision: number, signal: AbortSignal): Promise<void>;
  /** Calls `listener` with the names of each change, and with none at the end of the term. Returns a function that unsubscribes. */
  follow(listener: (touched: readonly string[]) => void): () => void;
  end(): void;
}

interface Waiter {
  readonly units: ReadonlySet<string>;
  wake(): void;
}

export function createWatchers(term: number): Watchers {
  const changedAt = new Map<string, number>();
  const waiters = new Set<Waiter>();
  const followers = new Set<(touched: readonly string[]) => void>();
  let count = 0;
  let touchedAt = 0;
  let invalidatedAt = 0;

  /** When `changedAt` was last cleared. Names that it lacks count as changed at that time. */
  let forgottenAt = 0;

  const touch = (units: Iterable<string>): void => {
    const touched = [...units];
    if (touched.length === 0) return;

    touchedAt = ++count;
    if (changedAt.size > NAMES_MAX) {
      changedAt.clear();
      forgottenAt = count;
    }

    for (const unit of touched) changedAt.set(unit, count);
    for (const waiter of waiters) {
      if (waiter.units.size === 0 || touched.some((unit) => waiter.units.has(unit))) waiter.wake();
    }

    for (const follower of followers) follower(touched);
  };

  const isChangedSince = (units: readonly string[], since: number): boolean =>
    units.length === 0
      ? touchedAt > since
      : units.some((unit) => (changedAt.get(unit) ?? forgottenAt) > since);

  return {
    revision: () => term * REVISIONS_PER_TERM + touchedAt,
    touch,
    touchMachines: (machines) => touch([...machines].map((id) => `machine ${id}`)),
    invalidate: () => {
      invalidatedAt = ++count;
    },
    stamp: (unit) =>
      unit === undefined ? count : Math.max(changedAt.get(unit) ?? forgottenAt, invalidatedAt),
    stirred: () => invalidatedAt,
    changed: (units, revision, signal) => {
      const isForeign = Math.floor(revision / REVISIONS_PER_TERM) !== term;
      if (isForeign || isChangedSince(units, revision % REVISIONS_PER_TERM) || signal.aborted) {
        return Promise.resolve();
      }

      return new Promise((resolve) => {
        const waiter: Waiter = {
          units: new Set(units),
          wake: () => {
            waiters.delete(waiter);
            signal.removeEventListener("abort", waiter.wake);
            resolve();
          },
        };

        waiters.add(waiter);
        signal.addEventListener("abort", waiter.wake);
      });
    },
    follow: (listener) => {
      followers.add(listener);
      return () => void followers.delete(listener);
    },
    end: () => {
      for (const waiter of waiters) waiter.wake();
      for (const follower of followers) follower([]);
    },
  };
}

export interface Waiting {
  readonly clock: Clock;
  readonly watchers: Watchers;
  readonly signal: AbortSignal;
}

/**
 * Calls `check` now and after each change of these units, until it returns a value. Returns undefined after `limitMs`
 * (milliseconds, may be infinite), or when `signal` is aborted.
 */
export async function awaitChange<T>(
  { clock, watchers, signal }: Waiting,
  units: readonly string[],
  limitMs: number,
  check: () => T | undefined,
): Promise<T | undefined> {
  const late = new AbortController();
  const cancel = Number.isFinite(limitMs) ? clock.after(limitMs, () => late.abort()) : () => {};
  const either = AbortSignal.any([signal, late.signal]);

  try {
    for (;;) {
      const revision = watchers.revision();
      const found = check();
      if (found !== undefined || either.aborted) return found;

      await watchers.changed(units, revision, either);
      if (units.length > BATCH_UNITS) await sleep(clock, GATHER_MS);
    }
  } finally {
    cancel();
  }
}

/** Settles as `work` does, or rejects with the reason of `signal`. The work itself continues. */
export function unlessAborted<T>(signal: AbortSignal, work: Promise<T>): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = (): void => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
