import type { Consensus } from "../../raft/consensus.ts";
import type { LeaderContext } from "../context.ts";
import type { Renewals } from "../machines/renewals.ts";
import { resultOf } from "../propose.ts";

/** Length of leases during a handover, in milliseconds: the next leader needs time to reach all machines, also busy ones. */
const HAND_OVER_MS = 10_000;

/** Planned stops and changes of the leader. No exclusive unit may notice them. */
export interface Handover {
  /** For the stop of the only member: gives all machines a lease of that length. Resolves with the number that have it. */
  pause(termMs: number): Promise<number>;
  /** Makes another member the leader: without `to`, the one whose log is newest. Rejects as `transferLeadership` does. */
  handOver(to?: string): Promise<void>;
}

export function createHandover(context: LeaderContext, consensus: Consensus, renewals: Renewals): Handover {
  return {
    pause: (termMs) => {
      renewals.end();
      return pauseLeases(context, termMs);
    },
    handOver: async (to) => {
      const resume = renewals.hold();
      try {
        await pauseLeases(context, Math.max(HAND_OVER_MS, context.view.state.lease.ttlMs));
        await consensus.transferLeadership(to);
      } finally {
        resume();
      }
    },
  };
}

/**
 * Gives all machines a lease that outlasts a planned stop of the only member, or a change of leaders (lease.md, rule 6). The
 * clock readings come first, then the members agree on the duration, then the machines get it. Nothing else may renew leases
 * meanwhile. Resolves with the number of machines that have acknowledged it.
 */
export async function pauseLeases({ propose, controllers }: LeaderContext, termMs: number): Promise<number> {
  const leases = [...controllers.values()].map(({ lease }) => lease);
  await Promise.all(leases.map((lease) => lease.idle()));
  const sends = leases.flatMap((lease) => lease.prepare(termMs) ?? []);
  if (sends.length === 0) return 0;
  resultOf(await propose({ kind: "pause", termMs }));
  const sent = await Promise.all(sends.map((send) => send()));
  return sent.filter((isAcknowledged) => isAcknowledged).length;
}
