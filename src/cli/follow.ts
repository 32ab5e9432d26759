import { type Clock, sleep } from "../util/clock.ts";
import { showProgress } from "./output/terminal.ts";

/** An operation that is still in progress. */
export interface Pending<Result> {
  /** The line of progress for a terminal. */
  readonly progress?: string | undefined;
  /** The timeout starts again whenever this changes. */
  readonly stage?: string;
  /** Throws, or gives the result, when the timeout has expired. */
  readonly onTimeout?: () => Result;
}

/** Polls an operation of the cluster until it has a result, and shows its progress meanwhile. */
export async function follow<Result>(
  clock: Clock,
  {
    pauseMs,
    timeoutMs = Number.POSITIVE_INFINITY,
  }: { readonly pauseMs: number; readonly timeoutMs?: number },
  poll: () => Promise<{ readonly result: Result } | Pending<Result>>,
): Promise<Result> {
  let stage: string | undefined;
  let deadlineMs = clock.now() + timeoutMs;
  try {
    for (; ; await sleep(clock, pauseMs)) {
      const state = await poll();
      if ("result" in state) return state.result;
      if (state.stage !== stage) [stage, deadlineMs] = [state.stage, clock.now() + timeoutMs];
      if (state.onTimeout && clock.now() >= deadlineMs) return state.onTimeout();
      showProgress(state.progress);
    }
  } finally {
    showProgress(undefined);
  }
}
