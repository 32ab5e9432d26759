// A leader may have been replaced without knowing it. Before it answers a read or renews a lease, it therefore has a
// majority confirm that it still leads. This file lets many callers share one such round of messages.

import type { FlotillaError } from "../../util/error.ts";
import { type RawNode, roleOf } from "./engine.ts";
import { notLeader } from "./proposals.ts";

interface Caller {
  readonly resolve: (confirmed: { term: number; index: number }) => void;
  readonly reject: (error: FlotillaError) => void;
}

// Each round costs every member a message and its answer. One more than the round under way makes up for lost messages.
const maxRounds = 2;

/**
 * Confirmations of leadership. A caller takes part in a round that starts after its question, never in one that is under way:
 * what a quorum said earlier proves nothing about now.
 */
export interface Reads {
  ask(): Promise<{ term: number; index: number }>;
  /** Starts a round for all callers that wait. */
  flush(): void;
  /** A quorum has confirmed the round `context`. Its callers wait until `index` is applied. */
  confirmed(context: string, index: number): void;
  applied(index: number): void;
  /** A change of members also changes the quorum, so rounds under way might never end. */
  restart(): void;
  abandon(error: FlotillaError): void;
}

/** `nonce` distinguishes the rounds of this process from those of all others. */
export function createReads(node: RawNode, nonce: string): Reads {
  let waiting: Caller[] = [];
  let started = 0;
  const rounds = new Map<string, readonly Caller[]>();
  let confirmed: { readonly index: number; readonly callers: readonly Caller[] }[] = [];

  const allCallers = () => [
    ...waiting,
    ...[...rounds.values()].flat(),
    ...confirmed.flatMap((r) => r.callers),
  ];

  const forget = () => {
    waiting = [];
    rounds.clear();
    confirmed = [];
  };

  return {
    ask: () => new Promise((resolve, reject) => waiting.push({ resolve, reject })),
    flush: () => {
      if (waiting.length === 0 || rounds.size >= maxRounds) return;

      const callers = waiting;
      waiting = [];

      if (roleOf(node) !== "leader") {
        for (const { reject } of callers) reject(notLeader(node.raft.lead));
        return;
      }

      // Each context is used once, so a late answer to an earlier round cannot confirm this one.
      const context = `${nonce}.${++started}`;
      rounds.set(context, callers);
      node.readIndex(context);
    },
    confirmed: (context, index) => {
      const callers = rounds.get(context);
      rounds.delete(context);
      if (callers) confirmed.push({ index, callers });
    },
    applied: (index) => {
      const { term } = node.raft;
      const reached = confirmed.filter((round) => round.index <= index);
      if (reached.length === 0) return;

      confirmed = confirmed.filter((round) => round.index > index);
      for (const round of reached) {
        for (const { resolve } of round.callers) resolve({ term, index: round.index });
      }
    },
    restart: () => {
      waiting = [...[...rounds.values()].flat(), ...waiting];
      rounds.clear();
    },
    abandon: (error) => {
      const callers = allCallers();
      forget();
      for (const { reject } of callers) reject(error);
    },
  };
}
