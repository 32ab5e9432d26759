import type { WatchOptions } from "../api/watch.ts";
import type { Consensus } from "../core/raft/consensus.ts";
import type { Leadership } from "./leadership.ts";
import { type FindMember, type MemberCall, streamMember } from "./serve.ts";

/**
 * How to call the API of the member that leads; undefined: there is none, or it is this one. `over` is aborted once that member
 * does not lead any more.
 */
export type LeaderCall = (over: AbortController) => MemberCall | undefined;

export function createLeaderCall(
  consensus: Consensus,
  leadership: Leadership,
  findMember: FindMember,
): LeaderCall {
  return (over) => {
    const { leader } = consensus.status();
    const call = findMember(leader);
    if (!call) return undefined;
    const isDeposed = () => consensus.status().leader !== leader;
    void until(isDeposed, leadership, over.signal).then(() => over.abort());
    return call;
  };
}

/** Watches the leader for this member's own viewers. */
export const watchLeaderBy =
  (callLeader: LeaderCall): WatchOptions["watchLeader"] =>
  async (write, signal) => {
    const over = new AbortController();
    const abort = () => over.abort();
    signal.addEventListener("abort", abort);
    try {
      const call = callLeader(over);
      if (call) await streamMember({ ...call, path: "/v1/watch?direct=1" }, write, over.signal);
    } finally {
      signal.removeEventListener("abort", abort);
      over.abort();
    }
  };

/** Resolves when `isSo` is true, or when `signal` is aborted. */
export function until(isSo: () => boolean, leadership: Leadership, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const look = () => {
      if (!isSo() && !signal.aborted) return;
      forget();
      signal.removeEventListener("abort", look);
      resolve();
    };
    const forget = leadership.onChange(look);
    signal.addEventListener("abort", look);
    look();
  });
}
