// Members join and leave one at a time, and a new member has no vote until it has caught up. This file builds the log
// entry for each such change, and refuses one that would cost the quorum. It also judges how well each member keeps up,
// and which could lead next.

import { FlotillaError } from "../../util/error.ts";
import type { MemberHealth } from "./consensus.ts";
import { ConfChange, ConfChangeType, Entry, EntryType, ProgressStateType, roleOf } from "./engine.ts";
import { nameOf } from "./identity.ts";
import { notLeader } from "./proposals.ts";
import type { Core } from "./ready.ts";

// A learner that lacks no more entries than this has caught up.
const maxLag = 128;

/** The change that adds `id` as a learner, or changes its address; undefined: nothing to do. */
export function additionOf({ membership }: Core, id: string, address: string): Entry | undefined {
  if (membership.isRemoved(id)) throw removedMember(id);

  const member = membership.members().find((each) => each.id === id);
  if (member?.address === address) return undefined;
  if (member) return change(ConfChangeType.ConfChangeUpdateNode, id, address);

  const namesake = membership.members().find((each) => nameOf(each.id) === nameOf(id));
  if (namesake) throw namesakeKnown(id, namesake.id);
  return change(ConfChangeType.ConfChangeAddLearnerNode, id, address);
}

/** The change that gives `id` its vote; undefined: it has one. */
export function promotionOf(core: Core, id: string): Entry | undefined {
  const member = known(core, id);
  if (member.isVoter) return undefined;
  if (!hasCaughtUp(core, id)) {
    throw new FlotillaError("learner-behind", `member ${id} has not caught up with the leader`, {
      hint: "the member is promoted automatically once it is up and has caught up",
    });
  }

  return change(ConfChangeType.ConfChangeAddNode, id, member.address);
}

/** The change that removes `id`; undefined: it is removed. Throws if the rest would have no quorum. */
export function removalOf(core: Core, id: string): Entry | undefined {
  if (core.membership.isRemoved(id)) return undefined;

  const { isVoter } = known(core, id);
  const rest = core.membership.members().filter((member) => member.isVoter && member.id !== id);
  if (rest.length === 0) {
    throw new FlotillaError("last-member", "the last voting member cannot be removed", {
      hint: "add another member first: set member = true for a machine in cluster.toml and run flotillactl bootstrap",
    });
  }

  const present = rest.filter((member) => isPresent(core, member.id));
  if (isVoter && present.length <= rest.length / 2) {
    throw new FlotillaError(
      "quorum-at-risk",
      `removing ${id} would leave the running members without quorum`,
      {
        hint: "first start or remove the members that are down",
      },
    );
  }

  return change(ConfChangeType.ConfChangeRemoveNode, id);
}

/** The next promotion that is due: of a learner that is up and has caught up. */
export function duePromotion(core: Core): Entry | undefined {
  const { node, membership, applied } = core;
  if (roleOf(node) !== "leader" || node.raft.pendingConfIndex > applied) return undefined;

  const ready = membership.members().find((m) => !m.isVoter && hasCaughtUp(core, m.id));
  return ready && change(ConfChangeType.ConfChangeAddNode, ready.id, ready.address);
}

/** The voter that can lead next: the given one, or the present one with the newest log. */
export function successor(core: Core, to?: string): string {
  const { node, membership } = core;
  if (roleOf(node) !== "leader") throw notLeader(node.raft.lead);

  const matchOf = (id: string) => node.raft.prs.progress.get(id)?.match ?? 0;
  const candidates = membership
    .members()
    .filter(({ id, isVoter }) => isVoter && id !== node.raft.id && isPresent(core, id))
    .filter(({ id }) => to === undefined || id === to)
    .sort((a, b) => matchOf(b.id) - matchOf(a.id));
  if (candidates[0]) return candidates[0].id;

  throw transferFailed(
    to === undefined ? "no other voting member is up" : `${to} is down or is not a voting member`,
  );
}

export function transferFailed(reason: string): FlotillaError {
  return new FlotillaError("transfer-failed", `leadership was not transferred: ${reason}`);
}

function hasCaughtUp(core: Core, id: string): boolean {
  const { raft } = core.node;
  const progress = raft.prs.progress.get(id);
  if (!progress || !isPresent(core, id)) return false;

  const lag = raft.raftLog.lastIndex() - progress.match;

  // A member that was away is probed with the next entry, and lacks nothing until there is one.
  return lag === 0 || (progress.state === ProgressStateType.StateReplicate && lag <= maxLag);
}

/** How a member keeps up, as seen by its leader. */
export function healthOf(core: Core, id: string): MemberHealth | undefined {
  const { node } = core;
  const progress = node.raft.prs.progress.get(id);
  if (roleOf(node) !== "leader" || !progress) return undefined;

  const lag = node.raft.raftLog.lastIndex() - progress.match;
  if (core.staleMembers.has(id)) return { status: "down", lag, hasStaleLog: true };
  if (!isPresent(core, id)) return { status: "down", lag };
  return { status: id === node.raft.id || hasCaughtUp(core, id) ? "up" : "behind", lag };
}

function isPresent({ node, clock, heardAt, absentMs }: Core, id: string): boolean {
  return id === node.raft.id || clock.now() - (heardAt.get(id) ?? Number.NEGATIVE_INFINITY) < absentMs;
}

function known({ membership }: Core, id: string) {
  const member = membership.members().find((each) => each.id === id);
  if (member) return member;
  if (membership.isRemoved(id)) throw removedMember(id);

  throw new FlotillaError("member-unknown", `no such member: ${id}`);
}

function change(type: ConfChangeType, nodeId: string, address?: string): Entry {
  const context = address === undefined ? null : { address };
  return new Entry({ type: EntryType.EntryConfChange, data: new ConfChange({ type, nodeId, context }) });
}

function removedMember(id: string): FlotillaError {
  return new FlotillaError("member-removed", `member ${id} was removed, and member IDs cannot be reused`, {
    hint: "start the member with an empty data directory to get a new ID",
  });
}

function namesakeKnown(id: string, other: string): FlotillaError {
  return new FlotillaError("member-name-taken", `${id} has the same name as the existing member ${other}`, {
    hint: `if its data directory was lost, remove ${other} first, because it can never vote again`,
  });
}
