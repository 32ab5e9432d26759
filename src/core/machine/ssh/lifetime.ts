// A machine may fall silent at any moment, and nothing may then wait for it for ever. This file has the two ways in
// which work on a connection ends: the connection's lifetime ends, or the work reaches its time limit.

import type { Clock } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";

/** A lifetime ends once, with a reason. A connection and all its channels share one, and so end together. */
export interface Lifetime {
  /** Resolves, and never rejects, with the reason. */
  readonly ended: Promise<FlotillaError>;
  /** Why it ended; undefined while it lives. */
  readonly reason: FlotillaError | undefined;
  /** Ends it; every later reason is ignored. */
  end(reason: FlotillaError): void;
  /** Runs `listener` at the end, or now if it is over. The returned function removes the listener. */
  onEnd(listener: (reason: FlotillaError) => void): () => void;
  /** `work`, or a rejection with the reason when the life ends first. */
  during<T>(work: Promise<T>): Promise<T>;
}

export function createLifetime(): Lifetime {
  const listeners = new Set<(reason: FlotillaError) => void>();
  let reason: FlotillaError | undefined;

  const onEnd = (listener: (reason: FlotillaError) => void) => {
    if (reason) listener(reason);
    else listeners.add(listener);

    return () => void listeners.delete(listener);
  };

  return {
    ended: new Promise((resolve) => onEnd(resolve)),
    get reason() {
      return reason;
    },
    end(first) {
      if (reason) return;

      reason = first;
      for (const listener of listeners) listener(first);
      listeners.clear();
    },
    onEnd,
    during: (work) =>
      new Promise((resolve, reject) => {
        const forget = onEnd(reject);
        work.then(resolve, reject).finally(forget);
      }),
  };
}

/** The lifetime of a connection's commands. It ends with the connection, and the connection ends with it unless it is retired. */
export interface CommandLifetime extends Lifetime {
  /** Ends only the commands. Resolves when the connection has ended too. */
  retire(reason: FlotillaError): Promise<FlotillaError>;
}

export function createCommandLifetime(connection: Lifetime): CommandLifetime {
  const commands = createLifetime();
  const detach = commands.onEnd(connection.end);
  connection.onEnd(commands.end);

  return Object.assign(commands, {
    retire: (reason: FlotillaError): Promise<FlotillaError> => {
      detach();
      commands.end(reason);
      return connection.ended;
    },
  });
}

/** The reason when this side closes a connection. */
export const closedByUs = (at: string): FlotillaError =>
  new FlotillaError("closed", "the connection was closed locally", { at });

/** How slow the operator has declared the machines to be. */
export interface Patience {
  /** The lease's TTL, or --ssh-timeout. */
  readonly patienceMs?: number | undefined;
}

/** The timeouts in the source suit a patience of up to this. */
const BASE_PATIENCE_MS = 10_000;

/** Longer timeouts depend on the amount of work rather than on delays. */
const SCALED_MS_MAX = 60_000;

/** A timeout that is at least the patience, and grows in proportion to a long one. */
export const scaleTimeout = (limitMs: number, { patienceMs = 0 }: Patience): number =>
  Math.max(
    limitMs,
    patienceMs,
    Math.round((Math.min(limitMs, SCALED_MS_MAX) * patienceMs) / BASE_PATIENCE_MS),
  );

/** A time limit, with the name of the work for the error. */
interface Deadline {
  readonly clock: Clock;
  readonly limitMs: number;
  readonly what: string;
  readonly at: string;
}

/**
 * `work`, or a rejection with "timeout" after `limitMs`. The work itself goes on. If its result has to be closed, pass `discard`,
 * which gets a result that arrives too late.
 */
export function withDeadline<T>(
  work: Promise<T>,
  deadline: Deadline,
  discard?: (late: T) => void,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const { what, limitMs, at } = deadline;

    const late = (): void => {
      reject(new FlotillaError("timeout", `${what}: timed out after ${limitMs} ms`, { at }));
      work.then(discard).catch(reject);
    };

    const cancel = deadline.clock.after(limitMs, late);
    work.then(resolve, reject).finally(cancel);
  });
}
