// A member holds a request's body, and what it parses from it, until it has answered. All large bodies therefore share one
// budget. A request that does not fit stays unread, so that TCP holds its sender back.

import type { Clock } from "../../util/clock.ts";
import { BODY_BYTES_MAX } from "./body.ts";
import { Refusal } from "./explain.ts";

/** One caller gets at most `BODY_BYTES_MAX` of it, so it cannot keep ordinary submissions and uploads waiting. */
const BUDGET_BYTES = BODY_BYTES_MAX + 8 * 2 ** 20;

/** Node buffers the beginning of every waiting body. */
const WAITING_MAX = 64;

/** It leaves most of a request's time limit for the transfer. */
const WAIT_MS = 20_000;

/** Waits until there is room for a body. The returned function frees it. Rejects with "member-busy". */
export type BodyBudget = (caller: string, bytes: number) => Promise<() => void>;

interface Share {
  readonly caller: string;
  readonly bytes: number;
  grant(): void;
}

const totalOf = (shares: readonly Share[]): number => shares.reduce((sum, { bytes }) => sum + bytes, 0);

const busy = (): Refusal =>
  new Refusal("member-busy", "the member is busy with other large requests", "try again later", {
    "Retry-After": "1",
  });

export function createBodyBudget(clock: Pick<Clock, "after">): BodyBudget {
  const granted = new Set<Share>();
  const waiting = new Set<Share>();

  const grantIfFitting = (share: Share): void => {
    const all = [...granted, share];
    const own = all.filter(({ caller }) => caller === share.caller);
    if (totalOf(all) > BUDGET_BYTES || totalOf(own) > BODY_BYTES_MAX) return;

    waiting.delete(share);
    granted.add(share);
    share.grant();
  };

  const free = (share: Share): void => {
    granted.delete(share);

    // Callers take turns.
    [...waiting].filter(({ caller }) => caller !== share.caller).forEach(grantIfFitting);
    waiting.forEach(grantIfFitting);
  };

  return (caller, bytes) =>
    new Promise((resolve, reject) => {
      const refuse = (): void => {
        cancel();
        waiting.delete(share);
        reject(busy());
      };

      const grant = (): void => {
        cancel();
        resolve(() => free(share));
      };

      const cancel = clock.after(WAIT_MS, refuse);
      const share = { caller, bytes, grant };

      waiting.add(share);
      grantIfFitting(share);
      if (waiting.size > WAITING_MAX) refuse();
    });
}
