import { FlotillaError } from "../../util/error.ts";

/**
 * The clients that are waiting for changes, by idempotency key. A client that has disconnected has reported a failure to its
 * user, so its change must no longer begin.
 */
export interface Clients {
  /** Runs one attempt of a request. `signal` is aborted when its client disconnects. */
  serve<T>(key: string, signal: AbortSignal, work: () => Promise<T>): Promise<T>;
  /** Whether a request is still running although nobody waits for it. */
  hasLeft(key: string): boolean;
  /** @throws FlotillaError `request-cancelled` if the client has left */
  expectWaiting(key: string): void;
}

interface Attempts {
  running: number;
  /**
   * The signal of the latest attempt; undefined once that attempt has ended. Only the latest counts, because a stalled member may
   * keep the connection of an earlier one open.
   */
  latest: AbortSignal | undefined;
}

export const requestCancelled = (): FlotillaError =>
  new FlotillaError("request-cancelled", "the request was cancelled because its client stopped waiting");

export function createClients(): Clients {
  const requests = new Map<string, Attempts>();

  const hasLeft = (key: string): boolean => {
    const attempts = requests.get(key);
    return attempts !== undefined && (attempts.latest === undefined || attempts.latest.aborted);
  };

  return {
    serve: async (key, signal, work) => {
      const attempts = requests.get(key) ?? { running: 0, latest: undefined };
      requests.set(key, attempts);
      attempts.running++;
      attempts.latest = signal;

      try {
        return await work();
      } finally {
        if (attempts.latest === signal) attempts.latest = undefined;
        if (--attempts.running === 0) requests.delete(key);
      }
    },
    hasLeft,
    expectWaiting: (key) => {
      if (hasLeft(key)) throw requestCancelled();
    },
  };
}
