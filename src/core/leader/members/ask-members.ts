import type { LeaseParameters } from "../../lease/bound.ts";
import type { KnockReport } from "../../machine/probes/knock.ts";
import { withDeadline } from "../../machine/ssh/lifetime.ts";
import type { LeaderOptions } from "../context.ts";

/** How long a machine may take to answer a member, as a share of the TTL. */
const LIMIT_PER_TTL = 1 / 6;
const LIMIT_MS_MAX = 2_000;

/** Whole milliseconds, as Node's timers want them. */
export const reachLimitMs = ({ ttlMs }: LeaseParameters): number =>
  Math.min(Math.round(ttlMs * LIMIT_PER_TTL), LIMIT_MS_MAX);

/** Extra time for the request to a member and its answer, in milliseconds. */
const TRIP_MS = 150;

/** Asks all members at once; see `LeaderContext.reach`. */
export async function askMembers(
  { consensus, replica, clock, reach }: LeaderOptions,
  machines: readonly string[],
  members: readonly string[] = consensus.members().map(({ id }) => id),
  limitMs = reachLimitMs(replica.state.lease),
  isFresh = false,
): Promise<ReadonlyMap<string, KnockReport>> {
  const reports = new Map<string, KnockReport>();
  const ask = async (member: string): Promise<void> => {
    const deadline = { clock, limitMs: limitMs + TRIP_MS, what: "reachability check", at: member };
    reports.set(member, await withDeadline(reach(member, machines, limitMs, isFresh), deadline));
  };
  // A member that is down or cut off has no report.
  await Promise.allSettled(members.map(ask));
  return reports;
}
