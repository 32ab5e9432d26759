// systemd must reload after a unit file has changed, and a failover may write hundreds of files at once. This file lets
// such writers share one reload. execute.ts wraps each write in it.

import { type Clock, sleep } from "../../util/clock.ts";

/** How long a reload waits for writers that are still busy, in milliseconds. */
const GATHER_MS_MAX = 100;

/**
 * With more writers in a burst, one reload is cheaper than asking systemd about each unit, and is worth a longer wait. systemd
 * lists its directories again for every unit that it loads after a write. A burst ends with a pause of `GATHER_MS_MAX`.
 */
const BULK_WRITERS = 25;
const BULK_GATHER_MS_MAX = 3_000;

export interface Reloads {
  /** Runs `write`, then waits for a reload that began after it. The reload may be skipped if `isLoaded` returns true. */
  around(write: () => Promise<void>, isLoaded?: () => Promise<boolean>): Promise<void>;
}

/**
 * Combines the daemon-reloads of many units, because each costs systemd some 60 ms. A caller's reload always begins after
 * the call, and after the writes that are under way, unless those take too long.
 */
export function createReloads(clock: Clock, reload: () => Promise<void>): Reloads {
  let writing = 0;
  let burst = 0;
  let lastWriteMs = 0;
  let cancelPause = () => {};
  let next: ReturnType<typeof arrange> | undefined;
  let current: Promise<void> = Promise.resolve();

  const arrange = (isBulk: boolean) => {
    let begin = () => {};
    const begun = new Promise<void>((resolve) => {
      begin = resolve;
    });

    const cancel = clock.after(isBulk ? BULK_GATHER_MS_MAX : GATHER_MS_MAX, begin);
    let done = begun
      .then(() => current.catch(() => {}))
      .then((): Promise<void> => {
        cancel();
        next = undefined;
        burst = writing;
        current = reload();
        return current;
      });

    let waiters = 0;

    /** The waiters continue in batches, so that lease renewals are sent in between. */
    const wait = (): Promise<void> => {
      if (++waiters % BULK_WRITERS === 0) done = done.then(() => sleep(clock, 0));
      return done;
    };

    return { isBulk, begin, wait };
  };

  const enter = (): void => {
    if (writing === 0 && clock.now() - lastWriteMs >= GATHER_MS_MAX) burst = 0;
    burst++;
    writing++;
    cancelPause();
  };

  const leave = (): void => {
    lastWriteMs = clock.now();
    if (--writing > 0 || !next) return;

    if (next.isBulk) cancelPause = clock.after(GATHER_MS_MAX, next.begin);
    else next.begin();
  };

  return {
    around: async (write, isLoaded) => {
      enter();
      let isDue = false;
      try {
        await write();
        isDue = !isLoaded || burst > BULK_WRITERS || next?.isBulk || !(await isLoaded());
      } finally {
        if (isDue) next ??= arrange(burst > BULK_WRITERS);
        leave();
      }

      if (isDue) await next?.wait();
    },
  };
}
