// Connects Raft's elections to the leader's work. When this member is elected and has applied all earlier entries, a
// `Leader` is created, and it ends with the term. The rest of the file lets the API wait for a leader and call the
// member that leads.

import type { MemberReport } from "../api/contract/member.ts";
import type { Leading } from "../api/routes/leading.ts";
import type { MachineRequests } from "../api/routes/machine-requests.ts";
import { type FindMember, type MemberCall, streamMember } from "../api/server/members.ts";
import type { WatchOptions } from "../api/watch.ts";
import { isOutage } from "../core/cluster/returns.ts";
import type { LeaderOptions } from "../core/leader/context.ts";
import { lead } from "../core/leader/leader.ts";
import { raiseToFloor } from "../core/leader/members.ts";
import { createRequests } from "../core/leader/requests/requests.ts";
import type { Consensus } from "../core/raft/consensus.ts";
import { describeError, FlotillaError } from "../util/error.ts";

export interface Leadership {
  /** Undefined unless this member leads. */
  leading(): Leading | undefined;
  /** Calls `listener` at each change of leadership. Returns a function that unsubscribes. */
  onChange(listener: () => void): () => void;
  end(): void;
}

interface LeadershipOptions extends Omit<LeaderOptions, "epoch" | "leaderlessSince"> {
  /** When the previous process of this member was last alive, in ms since the epoch. */
  readonly lastRunAt?: number | undefined;
}

/** When the cluster last had a leader, as far as this member knows. `heardMs` is on its monotonic clock. */
function lastLedAt(
  { clock, replica, lastRunAt }: LeadershipOptions,
  heardMs: number | undefined,
): number | undefined {
  if (heardMs !== undefined) return clock.wall() - (clock.now() - heardMs);
  return lastRunAt && Math.max(lastRunAt, replica.state.events.at(-1)?.at ?? 0);
}

/**
 * Starts the leader's work when this member is elected and up to date, and ends it with the term. A leader that cannot work would
 * only keep the others from leading, so `end` then ends the process.
 */
export function followLeadership(
  options: LeadershipOptions,
  machineRequests: MachineRequests,
  end: (reason: FlotillaError) => void,
  reports: NonNullable<Leading["reports"]> = new Map(),
): Leadership {
  const { consensus, log } = options;
  let leading: Leading | undefined;
  let wanted: number | undefined;
  const listeners = new Set<() => void>();

  const notifyListeners = (): void => {
    for (const listener of listeners) listener();
  };

  const resign = (): void => {
    leading?.leader.end();
    leading = undefined;
  };

  const begin = async (epoch: number): Promise<void> => {
    const heardMs = consensus.ledAtMs();
    const renewedUntil = consensus.confirmedUntil(epoch) ?? null;

    // After this an entry of this term is committed, and all entries before it are applied here.
    const { term } = await consensus.confirmLeadership();
    if (wanted !== epoch || term !== epoch) return;

    try {
      // This reads the time of the last event, so it precedes the event of a raised format.
      const leaderlessSince = lastLedAt(options, heardMs);
      await raiseToFloor({ ...options, epoch }, () => wanted === epoch);
      if (wanted !== epoch) return;

      const leader = lead({ ...options, epoch, leaderlessSince });

      // This precedes every `machine-up` of the term. It is not retried, because it would then undo them.
      if (heardMs === undefined || isOutage(options.replica.state, options.clock.now() - heardMs)) {
        leader
          .propose({ kind: "cluster-returned", renewedUntil })
          .catch((error) => log("info", `could not record the outage: ${describeError(error)}`));
      }

      const requests = createRequests(leader, (bytes) =>
        refuseIfFull(consensus.status().voters, reports, bytes),
      );
      leading = { leader, requests, consensus, machineRequests, reports };
    } catch (cause) {
      if (wanted !== epoch) throw cause;
      return end(new FlotillaError("leader-failed", `could not start as leader of term ${epoch}`, { cause }));
    }

    notifyListeners();
  };

  consensus.onRole(({ role, term }) => {
    const epoch = role === "leader" ? term : undefined;
    if (epoch === wanted) return notifyListeners();

    wanted = epoch;
    resign();
    notifyListeners();

    if (epoch !== undefined) {
      begin(epoch).catch((error) => log("info", `could not start as leader: ${describeError(error)}`));
    }
  });

  const onChange = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };

  return { leading: () => leading, onChange, end: resign };
}

/** The largest log entry. With less free space, a member writes into its reserve: see raft/reserve.ts. */
const FREE_BYTES_MIN = 2 << 20;

/**
 * Call it before accepting unit definitions, which could exhaust the reserves that leases and failovers depend on. Small requests
 * such as stop, destroy and move are always accepted. `bytes` is the size of definitions that may need several entries.
 * @throws FlotillaError `disk-full` if the voters that have free space are no quorum
 */
export function refuseIfFull(
  voters: readonly string[],
  reports: ReadonlyMap<string, MemberReport>,
  bytes = 0,
): void {
  const disks = voters.flatMap((member) => {
    const disk = reports.get(member)?.disk;
    return disk ? [{ member, ...disk }] : [];
  });

  const full = disks.filter(({ freeBytes }) => freeBytes < Math.max(FREE_BYTES_MIN, bytes));
  if (full.length === 0 || disks.length - full.length > voters.length / 2) return;

  const places = full.map(({ member, path }) => `${path} on member ${member}`).join(", ");
  throw new FlotillaError("disk-full", `cannot store unit definitions: no space left in ${places}`, {
    hint: "free some space there and try again in 10 s; until then a reserve keeps leases and failovers working",
  });
}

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

/** Resolves when `condition` is true, or when `signal` is aborted. */
export function until(condition: () => boolean, leadership: Leadership, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const check = () => {
      if (!condition() && !signal.aborted) return;

      forget();
      signal.removeEventListener("abort", check);
      resolve();
    };

    const forget = leadership.onChange(check);
    signal.addEventListener("abort", check);
    check();
  });
}
