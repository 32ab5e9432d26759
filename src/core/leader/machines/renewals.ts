import type { Clock } from "../../../util/clock.ts";
import type { LeaderContext } from "../context.ts";
import type { MachineController } from "./controller.ts";

export interface Renewals {
  /** Renews one machine's lease at once. */
  now(controller: MachineController): void;
  /** Stops all renewals until the returned function is called. */
  hold(): () => void;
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
  let isHeld = false;

  const renew = async (those: Iterable<MachineController>): Promise<void> => {
    if (isHeld) return;
    const sends = [...those].flatMap((controller) => controller.lease.prepare() ?? []);
    if (sends.length === 0) return;
    try {
      await confirm();
    } catch {
      return; // No quorum, no renewal; Raft ends this leader by itself if it stays so.
    }
    if (isOver || isHeld) return;
    for (const send of sends) void send();
  };
  const next = (): void => {
    const { ttlMs, renewalsPerTtl } = view.state.lease;
    cancel = clock.after(ttlMs / renewalsPerTtl, () => {
      next();
      void renew(controllers.values());
    });
  };
  next();
  return {
    now: (controller) => void renew([controller]),
    hold: () => {
      isHeld = true;
      return () => {
        isHeld = false;
      };
    },
    end: () => {
      isOver = true;
      cancel();
    },
  };
}

/** The first renewals of a new leader. Other work on machines waits until every machine has had its own. */
export interface FirstRound {
  /** Call it when this machine was renewed, or cannot be now. */
  done(machine: string): void;
  /** Resolves when `done` was called for every machine, or after the limit. */
  readonly over: Promise<void>;
}

/** Listing the units and reading the files of a hundred machines takes longer than a lease lasts. */
export function createFirstRound(clock: Clock, machines: Iterable<string>, limitMs: number): FirstRound {
  const waiting = new Set(machines);
  let end = () => {};
  const over = new Promise<void>((resolve) => {
    end = resolve;
  });
  const cancel = clock.after(limitMs, end);
  const look = (): void => {
    if (waiting.size > 0) return;
    cancel();
    end();
  };
  look();
  const done = (machine: string): void => {
    waiting.delete(machine);
    look();
  };
  return { done, over };
}
