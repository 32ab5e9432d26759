// The leader and Raft take their time from a `Clock`, instead of calling `Date.now` or `setTimeout`. The simulator can
// then run hours of a cluster's life in seconds.

/** The source of time. The daemon passes the system clock, and the simulator its own. */
export interface Clock {
  /** Milliseconds on a monotonic clock of this process. */
  now(): number;
  /** Milliseconds since the epoch. Safety must not depend on it. */
  wall(): number;
  /** Calls `run` once after `delayMs`; the returned function cancels it. */
  after(delayMs: number, run: () => void): () => void;
}

export const systemClock: Clock = {
  now: () => performance.now(),
  wall: () => Date.now(),
  after: (delayMs, run) => {
    const timer = setTimeout(run, delayMs);
    return () => clearTimeout(timer);
  },
};

/** Resolves after `delayMs` on `clock`. */
export function sleep(clock: Clock, delayMs: number): Promise<void> {
  return new Promise((resolve) => clock.after(delayMs, resolve));
}

/** Calls `run` every `periodMs`. The returned function cancels that. */
export function every(clock: Clock, periodMs: number, run: () => void): () => void {
  let cancel: (() => void) | undefined;

  const wait = () => {
    cancel = clock.after(periodMs, () => {
      run();
      if (cancel) wait();
    });
  };

  wait();
  return () => {
    cancel?.();
    cancel = undefined;
  };
}
