// A member holds a request's body, and what it parses from it, until it has answered. All large bodies therefore share one
// budget. A request that does not fit stays unread, so that TCP holds its sender back.
//
// A body counts with the bytes that have arrived, so a slow sender does not occupy room that it has yet to fill. A body may grow
// only while all of it would fit beside the others. The last one that has grown can therefore always be completed, and forty
// half-read bodies never wait for each other.

import type { Clock } from "../../util/clock.ts";
import { BODY_BYTES_MAX } from "./body.ts";
import { Refusal } from "./explain.ts";

/** Even a body of the largest size leaves its caller room for ordinary submissions and uploads. */
const CALLER_BYTES = BODY_BYTES_MAX + 4 * 2 ** 20;

/** Likewise, one caller leaves room for the others. */
const BUDGET_BYTES = CALLER_BYTES + 4 * 2 ** 20;

/** Node buffers the beginning of every waiting body. */
const WAITING_MAX = 64;

/** For all waits of one request together. It leaves most of a request's time limit for the transfer. */
const WAIT_MS = 20_000;

/** The part of the budget that one request holds. */
export interface BodyShare {
  /** Waits until the share may have `bytes`, of a body that has at most `bytesMax`. Rejects with "member-busy". */
  grow(bytes: number, bytesMax: number): Promise<void>;
  free(): void;
}

interface Holding {
  readonly caller: string;
  bytes: number;
}

interface Growth {
  readonly holding: Holding;
  readonly bytesMax: number;
  grant(): void;
}

const totalOf = (holdings: readonly Holding[]): number => holdings.reduce((sum, { bytes }) => sum + bytes, 0);

const busy = (): Refusal =>
  new Refusal("member-busy", "the member is busy with other large requests", "try again later", {
    "Retry-After": "1",
  });

/** Returns the function that opens an empty share for a caller. */
export function createBodyBudget(clock: Pick<Clock, "after" | "now">): (caller: string) => BodyShare {
  const holdings = new Set<Holding>();
  const waiting = new Set<Growth>();

  const grantIfFitting = (growth: Growth): void => {
    const { holding, bytesMax } = growth;
    const others = [...holdings].filter((other) => other !== holding);
    const own = others.filter(({ caller }) => caller === holding.caller);
    if (totalOf(others) + bytesMax > BUDGET_BYTES || totalOf(own) + bytesMax > CALLER_BYTES) return;

    waiting.delete(growth);
    holdings.add(holding);
    growth.grant();
  };

  const free = (holding: Holding): void => {
    holdings.delete(holding);

    // Callers take turns.
    [...waiting].filter((growth) => growth.holding.caller !== holding.caller).forEach(grantIfFitting);
    waiting.forEach(grantIfFitting);
  };

  return (caller) => {
    const holding = { caller, bytes: 0 };
    let waitedMs = 0;

    const grow = (bytes: number, bytesMax: number): Promise<void> =>
      new Promise((resolve, reject) => {
        const refuse = (): void => {
          cancel();
          waiting.delete(growth);
          reject(busy());
        };

        const grant = (): void => {
          cancel();
          waitedMs += clock.now() - beganMs;
          holding.bytes = bytes;
          resolve();
        };

        const beganMs = clock.now();
        const cancel = clock.after(WAIT_MS - waitedMs, refuse);
        const growth = { holding, bytesMax, grant };

        waiting.add(growth);
        grantIfFitting(growth);
        if (waiting.size > WAITING_MAX) refuse();
      });

    return { grow, free: () => free(holding) };
  };
}
