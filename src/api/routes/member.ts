// The endpoints about the cluster itself: its members, its lease settings, its events, snapshots of its state, and the
// progress of a restore. ../contract/member.ts has most of their schemas.

import { includes, type Role, revokedSshKeys } from "../../core/cluster/credentials.ts";
import { encodeBackup } from "../../core/cluster/snapshot-file.ts";
import type { ClusterState, RestoreStatus } from "../../core/cluster/state.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { readAddress } from "../../core/raft/address.ts";
import { notLeader } from "../../core/raft/proposals.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { version } from "../../util/version.ts";
import { type RestoreAnswer, type RestoredMachine, restoreAnswer } from "../contract/machine.ts";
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
import { route, textStream } from "../server/route.ts";
import { numbered, viewEvent } from "../views/event.ts";
import { viewMember } from "../views/machine.ts";
import { type Leading, machineRefOf } from "./leading.ts";

export function viewEvents(state: ClusterState): EventView[] {
  const ids = new Map(numbered(state.events).map(({ id, event }) => [event, id]));
  return state.events.map((event) => viewEvent(state, event, ids.get(event)));
}

/** Throws "not-leader", because only the leader knows the replication progress of the other members. */
export function viewMembers({ consensus, reports }: Leading): MemberView[] {
  const { leader } = consensus.status();
  return consensus.members().map((member) => {
    const health = consensus.health(member.id);
    if (!health) throw notLeader(leader ?? "");

    const {
      disk,
      webhookError,
      returnedMembers,
      loginFailures: failures = {},
    } = reports?.get(member.id) ?? {};

    const loginFailures = Object.keys(failures).length > 0 ? failures : undefined;
    return { ...viewMember(member, health, leader), disk, webhookError, loginFailures, returnedMembers };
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
  route("GET /v1/snapshot", "admin", {
    summary:
      "Get a snapshot of the cluster state, including secrets, as saved by `flotillactl snapshot save`",
    answer: "text",
    handle: ({ leading }) => textStream(backup(leading)),
  }),
  route("GET /v1/restore", "read", {
    summary: "Get the adoption status of the machines after a restore",
    answer: restoreAnswer,
    handle: async ({ leading, role }) => restoreOf(leading, role),
  }),
];

/**
 * The snapshot has everything that was acknowledged before the request. It is consistent, because entries are applied one after
 * another.
 */
async function* backup({ leader, consensus }: Leading): AsyncGenerator<Buffer> {
  const { applied: index, term } = consensus.status();
  const taken = { index, term, savedAt: systemClock.wall(), version };
  yield Buffer.from(encodeBackup({ state: leader.view.state, ...taken }));
}

async function restoreOf(leading: Leading, role: Role): Promise<RestoreAnswer> {
  const { restored } = leading.leader.view.state;
  if (!restored) return { from: null, savedAt: 0, machines: [] };

  const { from, savedAt } = restored;
  const machines = Object.entries(restored.machines).map((one) => restoredMachine(leading, role, ...one));
  return { from, savedAt, machines: await Promise.all(machines) };
}

/**
 * Examines a waiting machine without registering there, so that people see what runs on it before anything changes. This takes a
 * login as root, and so is not done for callers that may only read.
 */
async function restoredMachine(
  { leader, machineRequests }: Leading,
  role: Role,
  id: string,
  { standing, found }: { readonly standing: RestoreStatus; readonly found: readonly string[] },
): Promise<RestoredMachine> {
  const { cluster, machines } = leader.view.state;
  const record = machines.get(id);
  const known = { ...machineRefOf({ leader }, id), standing, found, problem: null };
  if (standing !== "waiting" || !record) return { ...known, obeys: standing === "adopted" ? cluster : null };
  if (!includes(role, "operate")) return { ...known, obeys: null };

  try {
    const { obeys, units } = await machineRequests.findTraces(record);
    return {
      ...known,
      obeys,
      found: units.flatMap(({ name, active }) => (active === "active" ? [name] : [])),
    };
  } catch (error) {
    return { ...known, obeys: null, problem: describeError(error) };
  }
}
