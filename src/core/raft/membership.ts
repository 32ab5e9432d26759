// The Raft engine knows members only by their ids. This file also keeps their addresses and the ids of removed members,
// as the applied entries and snapshots define them.

import { z } from "zod";
import type { Announcement } from "./announcement.ts";
import type { ClusterMember } from "./consensus.ts";
import { ConfChange, ConfChangeType, ConfState, type Entry, type Snapshot } from "./engine.ts";
import { snapshotAt } from "./snapshot.ts";

const maxRemembered = 256;

const changeSchema = z.object({
  type: z.enum(ConfChangeType),
  nodeId: z.string(),
  context: z.object({ address: z.string() }).nullable(),
});

const snapshotData = z.object({
  members: z.record(z.string(), z.string()),
  removed: z.array(z.string()),
  state: z.string(),
});

/** The members, as of the last applied entry. */
export interface Membership {
  members(): readonly ClusterMember[];
  addresses(): ReadonlyMap<string, string>;
  isRemoved(id: string): boolean;
  confState(): ConfState;
  /** Records what a member tells about itself. */
  greeted(id: string, announced: Announcement): void;
  /** Calls `listener` when the members or their announcements change. The returned function ends that. */
  listen(listener: () => void): () => void;
  /** Records a change that the engine has applied. */
  changed(change: ConfChange, confState: ConfState): void;
  /** A snapshot at `index`, with the members and the `state` of the state machine. */
  snapshot(index: number, term: number, state: string): Snapshot;
  /** Takes the members from a snapshot, and returns its state. */
  restore(snapshot: Snapshot): string;
}

export function createMembership(): Membership {
  let addresses = new Map<string, string>();

  // Ids are never used again, so a removed member that comes back can be told so.
  let removed: string[] = [];
  let confState = new ConfState();
  const announcements = new Map<string, Announcement>();
  const listeners = new Set<() => void>();

  const tell = () => {
    for (const listener of listeners) listener();
  };

  return {
    members: () =>
      [...addresses].map(([id, address]) => {
        const isVoter = confState.voters.includes(id);
        return { id, address, isVoter, announced: announcements.get(id) };
      }),
    addresses: () => addresses,
    isRemoved: (id) => removed.includes(id),
    confState: () => confState,
    greeted: (id, announced) => {
      if (announcements.get(id) === announced) return;
      announcements.set(id, announced);
      tell();
    },
    listen: (listener) => {
      listeners.add(listener);
      return () => void listeners.delete(listener);
    },
    changed: ({ type, nodeId, context }, after) => {
      confState = after;
      if (type === ConfChangeType.ConfChangeRemoveNode) {
        addresses.delete(nodeId);
        announcements.delete(nodeId);
        removed = [...removed.filter((id) => id !== nodeId), nodeId].slice(-maxRemembered);
      } else {
        addresses.set(nodeId, context.address);
      }

      tell();
    },
    snapshot: (index, term, state) => {
      const members = Object.fromEntries(addresses);
      return snapshotAt(index, term, new ConfState(confState), { members, removed, state });
    },
    restore: (snapshot) => {
      const data = snapshotData.parse(snapshot.data);
      addresses = new Map(Object.entries(data.members));
      removed = data.removed;
      confState = snapshot.metadata.confState;
      tell();

      return data.state;
    },
  };
}

/** The change of members that a committed entry carries. */
export function changeOf(entry: Entry): ConfChange {
  return new ConfChange(changeSchema.parse(entry.data));
}

/** The first snapshot of a new cluster: the same bytes on each of its members. */
export function firstSnapshot(members: readonly { id: string; address: string }[], state: string): Snapshot {
  const sorted = [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
  const membership = createMembership();
  const confState = new ConfState({ voters: sorted.map(({ id }) => id) });

  for (const { id, address } of sorted) {
    const change = new ConfChange({
      type: ConfChangeType.ConfChangeAddNode,
      nodeId: id,
      context: { address },
    });

    membership.changed(change, confState);
  }

  return membership.snapshot(1, 1, state);
}
