import { revokedSshKeys } from "../../core/cluster/member-keys.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { readAddress } from "../../core/raft/address.ts";
import { notLeader } from "../../core/raft/proposals.ts";
import { FlotillaError } from "../../util/error.ts";
import {
  type EventView,
  emptyAnswer,
  eventsAnswer,
  leaseAnswer,
  leaseRequest,
  type MemberView,
  memberRequest,
  membersAnswer,
  removalQuery,
} from "../contract/member.ts";
import { route } from "../server/route.ts";
import { numbered, viewEvent } from "../views/event.ts";
import { viewMember } from "../views/machine.ts";
import type { Leading } from "./leading.ts";

export function viewEvents(state: ClusterState): EventView[] {
  const ids = new Map(numbered(state.events).map(({ id, event }) => [event, id]));
  return state.events.map((event) => viewEvent(state, event, ids.get(event)));
}

/** Throws "not-leader": only the leader knows how the others keep up. */
export function viewMembers({ consensus, reports }: Leading): MemberView[] {
  const { leader } = consensus.status();
  return consensus.members().map((member) => {
    const health = consensus.health(member.id);
    if (!health) throw notLeader(leader ?? "");
    const { disk, webhookError, loginFailures: failures = {} } = reports?.get(member.id) ?? {};
    const loginFailures = Object.keys(failures).length > 0 ? failures : undefined;
    return { ...viewMember(member, health, leader), disk, webhookError, loginFailures };
  });
}

function addressInvalid(address: string): FlotillaError {
  return new FlotillaError("member-address-invalid", `invalid member address "${address}"`, {
    hint: "use HOST:PORT, such as 192.0.2.11:7400",
  });
}

export const memberRoutes = [
  route("GET /v1/members", "read", {
    summary: "List Raft members",
    isUnconfirmed: true,
    answer: membersAnswer,
    handle: async ({ leading }) => ({
      members: viewMembers(leading),
      revokedKeys: [...revokedSshKeys(leading.leader.view.state)],
    }),
  }),
  route("POST /v1/members", "admin", {
    summary: "Add a member as a learner, which is promoted to voter once it has caught up",
    body: memberRequest,
    answer: emptyAnswer,
    handle: async ({ leading: { consensus }, body: { id, address } }) => {
      if (!readAddress(address)) throw addressInvalid(address);
      await consensus.addLearner(id, address);
      return {};
    },
  }),
  route("POST /v1/members/:id/lead", "admin", {
    summary: "Transfer leadership to a member",
    answer: emptyAnswer,
    handle: async ({ leading: { leader }, path }) => {
      await leader.handOver(path.id);
      return {};
    },
  }),
  route("DELETE /v1/members/:id", "admin", {
    summary: "Remove a member permanently; `revoke` also revokes its certificate and SSH key",
    query: removalQuery,
    answer: emptyAnswer,
    handle: async ({ leading: { leader, consensus }, path, query }) => {
      const member = path.id;
      if (query.revoke) {
        // Check first that the member can be removed. If it stays, it needs its keys: a cluster's only member would lose every
        // machine without them.
        await consensus.checkRemoval(member);
        // Revoke before the removal, after which this member may no longer lead.
        resultOf(await leader.propose({ kind: "revoke-member", member }));
      }
      await consensus.remove(member);
      return {};
    },
  }),
  route("GET /v1/lease", "read", {
    summary: "Get the lease settings",
    isUnconfirmed: true,
    answer: leaseAnswer,
    handle: async ({ leading }) => leading.leader.view.state.lease,
  }),
  route("POST /v1/lease", "admin", {
    summary: "Change the lease settings",
    body: leaseRequest,
    answer: leaseAnswer,
    handle: async ({ leading, body: { ttlMs, graceMs, failoverDelayMs }, key }) => {
      const chosen = {
        ...(ttlMs === undefined ? {} : { ttlMs }),
        ...(graceMs === undefined ? {} : { graceMs }),
        ...(failoverDelayMs === undefined ? {} : { failoverDelayMs }),
      };
      await leading.requests.setLease(chosen, key);
      return leading.leader.view.state.lease;
    },
  }),
  route("GET /v1/events", "read", {
    summary: "List recent events",
    answer: eventsAnswer,
    handle: async ({ leading }) => ({ events: viewEvents(leading.leader.view.state) }),
  }),
];
