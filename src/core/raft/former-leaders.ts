// A new leader has to know until when an earlier one may still have renewed leases. This file derives that time from
// the votes that elected it.

import type { Clock } from "../../util/clock.ts";
import { type Message, MessageType } from "./engine.ts";

/**
 * Dates the end of all earlier terms. Each vote states when its sender last helped to confirm a leader. The voters include a
 * member of every earlier quorum, so no confirmation is later than all of these times. They are in ms since the epoch.
 */
export interface FormerLeaders {
  /** Records the present time as that of the last confirmation. Call it when a quorum has confirmed this member as its leader. */
  recordConfirmation(): void;
  sending(message: Message): void;
  received(message: Message): void;
  /** For the winner of `term`. Undefined if a voter does not know its time. */
  confirmedUntil(term: number): number | undefined;
}

/** `endedBy` is a time after which the previous process of this member confirmed nothing. */
export function trackFormerLeaders(clock: Clock, endedBy: number | undefined): FormerLeaders {
  let confirmedMs: number | undefined;

  /** The wall clock may be wrong at a confirmation or at the vote, so the later reading counts. */
  let latestAt = endedBy ?? 0;

  /** The latest vote of each member. */
  const votes = new Map<string, { readonly term: number; readonly at: number }>();

  const ownTime = (): number =>
    confirmedMs === undefined
      ? (endedBy ?? Infinity)
      : Math.ceil(Math.max(latestAt, clock.wall() - clock.now() + confirmedMs));

  const recordConfirmation = (): void => {
    confirmedMs = clock.now();
    latestAt = Math.max(latestAt, clock.wall());
  };

  return {
    recordConfirmation,
    sending: (message) => {
      if (message.type === MessageType.MsgHeartbeatResp) recordConfirmation();
      if (message.type === MessageType.MsgVoteResp) message.context = String(ownTime());
    },
    received: ({ type, from, term, context }) => {
      if (type === MessageType.MsgVoteResp && term >= (votes.get(from)?.term ?? 0)) {
        votes.set(from, { term, at: Number(context ?? Infinity) });
      }
    },
    confirmedUntil: (term) => {
      const times = [...votes.values()].filter((vote) => vote.term >= term).map(({ at }) => at);
      const latest = Math.max(ownTime(), ...times);
      return Number.isFinite(latest) ? latest : undefined;
    },
  };
}
