// Schedules the reconciliation of the units on one machine. The work for one unit never overlaps itself, and it is
// repeated with a growing delay after a failure. The queue keeps the last problem of each unit, which users see.
// unit-work.ts does the work.

import type { Clock } from "../../../util/clock.ts";

/** Delays between tries, in milliseconds: the first one, doubled each time up to the second one. */
const RETRY_MS_FIRST = 500;
const RETRY_MS_MAX = 30_000;

/** A failure this long after the last one counts as a first one again, in milliseconds. */
const FORGIVE_MS = 120_000;

/**
 * Runs the work for each unit, never concurrently. It runs again if `settle` was called meanwhile, and after a delay if it
 * failed.
 */
export interface UnitQueue {
  settle(unit: string): void;
  /** Why the last try for a unit failed; undefined: it did not. */
  problem(unit: string): string | undefined;
  /** The code that `explain` has given for that problem, or else the one from `fail`. */
  problemCode(unit: string): string | undefined;
  /** Counts as a failed try; `prepare` is called before the next one. */
  fail(unit: string, problem: string, prepare: () => void, code?: string): void;
  /** Adds the cause of a problem. Users see the cause for as long as attempts end with the same problem. */
  explain(unit: string, problem: string, why: string, code: string | undefined): void;
  /** Makes the next try now, as a first one, because the reason for the failure is gone. */
  hurry(unit: string): void;
  /** Forgets the problem of earlier tries. */
  succeed(unit: string): void;
  end(): void;
}

interface Failures {
  readonly count: number;
  readonly atMs: number;
  readonly generation: number | undefined;
}

interface NextTry {
  readonly prepares: (() => void)[];
  readonly cancel: () => void;
}

/** `generationOf` changes when an operator requests another start or definition. Earlier failures do not count for that request. */
export function createUnitQueue(
  clock: Clock,
  work: (unit: string) => Promise<void>,
  onProblem: (unit: string, error: unknown) => string,
  generationOf: (unit: string) => number | undefined,
): UnitQueue {
  const running = new Map<string, { again: boolean }>();
  const problems = new Map<string, { message: string; readonly code: string | undefined }>();

  const reasons = new Map<
    string,
    { readonly problem: string; readonly why: string; readonly code: string | undefined }
  >();

  const failures = new Map<string, Failures>();

  /** The next try of each unit, and what has to be done before it: one step for each failure since the last try. */
  const waiting = new Map<string, NextTry>();
  let isOver = false;

  const retryLater = (unit: string, problem: string, prepare: () => void, code?: string): void => {
    const last = failures.get(unit);
    const count = last && clock.now() - last.atMs < FORGIVE_MS ? last.count + 1 : 1;
    failures.set(unit, { count, atMs: clock.now(), generation: generationOf(unit) });
    if (reasons.get(unit)?.problem !== problem) reasons.delete(unit);
    problems.set(unit, { message: reasons.get(unit)?.why ?? problem, code });

    const begun = waiting.get(unit);
    if (begun) return void begun.prepares.push(prepare);

    const delayMs = Math.min(RETRY_MS_FIRST * 2 ** (count - 1), RETRY_MS_MAX);
    waiting.set(unit, { prepares: [prepare], cancel: clock.after(delayMs, () => tryNow(unit)) });
  };

  const tryNow = (unit: string): void => {
    const { prepares = [] } = waiting.get(unit) ?? {};
    waiting.delete(unit);
    if (isOver) return;

    for (const prepare of prepares) prepare();
    settle(unit);
  };

  const run = async (unit: string, state: { again: boolean }): Promise<void> => {
    try {
      do {
        state.again = false;
        await work(unit);
      } while (state.again && !isOver);

      if (!waiting.has(unit)) problems.delete(unit);
    } catch (error) {
      if (!isOver) retryLater(unit, onProblem(unit, error), () => {});
    } finally {
      running.delete(unit);
    }
  };

  const retryAtOnce = (unit: string): void => {
    failures.delete(unit);
    waiting.get(unit)?.cancel();
    if (waiting.has(unit)) tryNow(unit);
  };

  const succeed = (unit: string): void => {
    problems.delete(unit);
    reasons.delete(unit);
  };

  const settle = (unit: string): void => {
    if (isOver) return;

    const last = failures.get(unit);
    if (last && last.generation !== generationOf(unit)) {
      succeed(unit);
      retryAtOnce(unit);
    }

    const state = running.get(unit);
    if (state) {
      state.again = true;
    } else {
      const fresh = { again: false };
      running.set(unit, fresh);
      void run(unit, fresh);
    }
  };

  return {
    settle,
    problem: (unit) => problems.get(unit)?.message,
    problemCode: (unit) =>
      problems.has(unit) ? (reasons.get(unit)?.code ?? problems.get(unit)?.code) : undefined,
    fail: retryLater,
    explain: (unit, problem, why, code) => {
      reasons.set(unit, { problem, why, code });
      const current = problems.get(unit);
      if (current) current.message = why;
    },
    hurry: retryAtOnce,
    succeed,
    end: () => {
      isOver = true;
      for (const { cancel } of waiting.values()) cancel();
    },
  };
}
