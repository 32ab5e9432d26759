import type { Clock } from "../../util/clock.ts";

/** Lets a stream wait for the next change. */
export interface Wake {
  /** Resolves after a change that came since the last call, or after `limitMs`. */
  next(clock: Clock, limitMs: number): Promise<void>;
  end(): void;
}

/** Remembers a change that comes while the stream does not wait for one. */
export function createWake(onChange: (listener: () => void) => () => void, signal: AbortSignal): Wake {
  let isDue = false;
  let go = () => {};
  const wake = () => {
    isDue = true;
    go();
  };
  const stop = onChange(wake);
  signal.addEventListener("abort", wake);
  return {
    next: async (clock, limitMs) => {
      if (!isDue && !signal.aborted)
        await new Promise<void>((resolve) => {
          const cancel = clock.after(Math.max(0, limitMs), resolve);
          go = () => {
            cancel();
            resolve();
          };
        });
      isDue = false;
    },
    end: () => {
      stop();
      signal.removeEventListener("abort", wake);
    },
  };
}
