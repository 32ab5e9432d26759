// Only a leader that still has a quorum may extend a lease. This file is the timer that confirms the leadership before
// each round of renewals for all machines. lease.ts sends the renewal of one machine, and docs/internals/lease.md
// numbers the rules.

import { renewalIntervalMs } from "../../lease/bound.ts";
import type { LeaderContext } from "../context.ts";
import type { MachineController } from "./controller.ts";

export interface Renewals {
  /** Renews one machine's lease at once. */
  now(controller: MachineController): void;
  /** Stops all renewals until the returned function is called. */
  pause(): () => void;
  end(): void;
}

/**
 * Renews every lease several times per TTL. One confirmation of leadership serves all machines: each lease counts from a clock
 * reading that is older than the confirmation, and nothing is sent if that fails (lease.md, rule 2).
 */
export function createRenewals(context: LeaderContext): Renewals {
  const { clock, view, confirm, controllers } = context;
  let cancel = () => {};
  let isOver = false;
  let isPaused = false;

  const renew = async (machines: Iterable<MachineController>): Promise<void> => {
    if (isPaused) return;

    const sends = [...machines].flatMap((controller) => controller.lease.prepare() ?? []);

    // Even with nothing to send, because a gap between confirmations counts as a stall.
    try {
      await confirm();
    } catch {
      return; // No quorum, no renewal; Raft ends this leader by itself if it stays so.
    }

    if (isOver || isPaused) return;
    for (const send of sends) void send();
  };

  const next = (): void => {
    cancel = clock.after(renewalIntervalMs(view.state.lease), () => {
      next();
      void renew(controllers.values());
    });
  };

  next();
  return {
    now: (controller) => void renew([controller]),
    pause: () => {
      isPaused = true;
      return () => {
        isPaused = false;
      };
    },
    end: () => {
      isOver = true;
      cancel();
    },
  };
}
