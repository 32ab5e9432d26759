// All that the rest of flotillad knows of Raft: `Consensus` takes commands, and applies them in the same order to the
// `StateMachine` of every member. member.ts is the implementation.

import type { Announcement } from "./announcement.ts";

/** What the cluster state must provide, so that every member reaches the same state. */
export interface StateMachine {
  /** Applies a committed command. Must be deterministic: a refusal is a result, an error stops this member. */
  apply(entry: { readonly index: number; readonly term: number; readonly data: string }): unknown;
  /** Whether an idle cluster repeats this command (raft.md, rule 17). */
  isRoutine?(data: string): boolean;
  /** The whole state as text, for `restore`. */
  snapshot(): string;
  restore(snapshot: string): void;
}

export type RaftRole = "leader" | "follower" | "candidate";

export interface RoleChange {
  readonly role: RaftRole;
  readonly term: number;
  /** The Raft id of the leader, when one is known. */
  readonly leader: string | undefined;
}

export interface ConsensusStatus extends RoleChange {
  readonly commit: number;
  readonly applied: number;
  readonly voters: readonly string[];
  readonly learners: readonly string[];
}

export interface ClusterMember {
  readonly id: string;
  /** `host:port` at which the other members reach it. */
  readonly address: string;
  readonly isVoter: boolean;
  /** What the member told about itself when it last connected to the local member; undefined: none yet. */
  readonly announced: Announcement | undefined;
}

/** `behind`: it answers, but lacks entries or a snapshot · `down`: it was not heard lately. */
export interface MemberHealth {
  readonly status: "up" | "behind" | "down";
  /** How many entries of the leader's log it lacks, as far as known. */
  readonly lag: number;
  readonly hasStaleLog?: true;
}

export interface Applied {
  readonly index: number;
  readonly term: number;
  /** What the state machine's `apply` returned. */
  readonly result: unknown;
}

/** Agreement on one sequence of commands. An external store could implement this interface too. */
export interface Consensus {
  readonly id: string;
  status(): ConsensusStatus;
  members(): readonly ClusterMember[];
  /** How a member keeps up; undefined: this member is not the leader. */
  health(member: string): MemberHealth | undefined;
  /**
   * Resolves once the command is applied here. "not-leader", "proposal-refused" and "proposal-too-large" mean that it will never
   * be applied. After "leadership-lost" or "member-closed" nobody knows: ask the state.
   */
  propose(data: string): Promise<Applied>;
  /**
   * Resolves when a quorum confirmed this leader after the call, and everything committed until then is applied here.
   * Rejects with "not-leader" otherwise.
   */
  confirmLeadership(): Promise<{ readonly term: number; readonly index: number }>;
  /** Sends full-sized packets to the followers and back. A leader whose paths drop them loses its leadership (raft.md, rule 11). */
  probePaths(): Promise<void>;
  /** When this member last had the newest state, or heard its leader, by its own clock; undefined: not since it started. */
  currentAtMs(): number | undefined;
  /**
   * Likewise, but a leader counts only once a command of its term is applied here. Its first command records an outage, so a
   * leader that fails earlier must not hide that outage from the next one.
   */
  ledAtMs(): number | undefined;
  /** For the winner of `term`: a time after which no earlier leader was confirmed, in ms since the epoch; undefined: unknown. */
  confirmedUntil(term: number): number | undefined;
  /** Calls `listener` at every change of role, term or leader. */
  onRole(listener: (change: RoleChange) => void): void;
  /** Calls `listener` when the members or their announcements change. The returned function ends that. */
  onMembers(listener: () => void): () => void;
  /** Adds a member without a vote, or changes a member's address. On the leader only. */
  addLearner(id: string, address: string): Promise<void>;
  /** Gives a learner its vote. On the leader only; "learner-behind" if it has not caught up. */
  promote(id: string): Promise<void>;
  /** Removes a member for good: its id is never used again. A leader first hands over, and rejects with "not-leader". */
  remove(id: string): Promise<void>;
  /** Rejects as `remove` would, and changes nothing. */
  checkRemoval(id: string): Promise<void>;
  /** Makes `to` the leader, or else the member with the newest log. Rejects with "transfer-failed". */
  transferLeadership(to?: string): Promise<void>;
  close(): Promise<void>;
}
