import { reachAnswer, reachQuery } from "../api/contract/machine.ts";
import { askMember, type FindMember } from "../api/server/members.ts";
import { type Route, route } from "../api/server/route.ts";
import type { Replica } from "../core/cluster/apply.ts";
import type { LeaderOptions } from "../core/leader/context.ts";
import { probeAllSshPorts, type ReachReport } from "../core/machine/probes/ssh-port.ts";
import type { Budget } from "../core/machine/ssh/budget.ts";
import type { Consensus } from "../core/raft/consensus.ts";
import { FlotillaError } from "../util/error.ts";

/** Reports to the leader which machines this member reaches. It only probes them, and never registers there (lease.md, rule 8). */
export function createMemberReports(
  consensus: Consensus,
  replica: Replica,
  findMember: FindMember,
  budget: Budget,
): { readonly reach: LeaderOptions["reach"]; readonly route: Route } {
  const probe = (ids: readonly string[], limitMs: number, isFresh: boolean): Promise<ReachReport> =>
    probeAllSshPorts(
      ids.flatMap((id) => replica.state.machines.get(id) ?? []),
      limitMs,
      // The budget is not told of fresh probes: they are so frequent that no paced login would ever be due.
      isFresh ? undefined : budget,
    );

  const ask: LeaderOptions["reach"] = async (member, machines, limitMs, isFresh) => {
    const call = findMember(member);
    if (!call) throw new FlotillaError("member-unknown", "no such member", { at: member });

    const path = `/v1/reach?machines=${machines.join(",")}&limit=${limitMs}&fresh=${Number(isFresh)}`;
    return (await askMember({ ...call, path }, 2 * limitMs)) as ReachReport;
  };

  return {
    reach: (member, ...asked) => (member === consensus.id ? probe(...asked) : ask(member, ...asked)),
    route: route("GET /v1/reach", "admin", {
      summary: "Check which of the given machines this member can reach (used between members)",
      isLocal: true,
      query: reachQuery,
      answer: reachAnswer,
      handle: async ({ query: { machines, limit, fresh } }) => probe(machines, limit, fresh === "1"),
    }),
  };
}
