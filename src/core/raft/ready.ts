// The Raft engine does no I/O. After each step it hands over a `Ready`: entries to save, messages to send, and
// committed entries to apply. This file does that work, in the order that Raft's safety requires. loop.ts calls it.

import type { Clock } from "../../util/clock.ts";
import type { FlotillaError } from "../../util/error.ts";
import type { StateMachine } from "./consensus.ts";
import {
  type Entry,
  EntryType,
  type HardState,
  type Message,
  MessageType,
  postponeHeartbeat,
  type RawNode,
  type Ready,
  type Snapshot,
} from "./engine.ts";
import type { FormerLeaders } from "./former-leaders.ts";
import { isRoutine, type LogFile } from "./log-file.ts";
import { changeOf, type Membership } from "./membership.ts";
import { leadershipLost, notLeader, type Proposals } from "./proposals.ts";
import type { Reads } from "./reads.ts";
import type { Roles } from "./roles.ts";
import { addLogEvidence } from "./stale-log.ts";
import type { MemberStorage } from "./storage.ts";
import type { Transport } from "./transport.ts";

/** The parts of one member. */
export interface Core {
  readonly node: RawNode;
  readonly log: LogFile;
  readonly storage: MemberStorage;
  readonly membership: Membership;
  readonly stateMachine: StateMachine;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly roles: Roles;
  readonly formerLeaders: FormerLeaders;
  readonly beforeConfirming: (() => Promise<void>) | undefined;
  readonly beforeRoutineSync: (() => Promise<void>) | undefined;
  readonly transport: Transport;
  readonly clock: Clock;
  /** When the last message of each member arrived, in milliseconds of `clock`. */
  readonly heardAt: Map<string, number>;
  /** The members that have stopped because their log is stale. */
  readonly staleMembers: Set<string>;
  /** When this member last had the newest state, or heard its leader; in milliseconds of `clock`. */
  currentAtMs: number | undefined;
  /** Like `currentAtMs`, but only in a term of which this member has applied a command. */
  ledAtMs: number | undefined;
  /** The term of the last command or snapshot in the state machine. */
  commandTerm: number;
  /** A member that was silent for longer counts as absent. */
  readonly absentMs: number;
  /** The log is compacted after so many bytes, or after twice the size of the snapshot if that is more. */
  readonly compactBytes: number;
  /** The index of the last entry in the state machine. */
  applied: number;
  /** A commit index that waits for the next record. */
  unsavedState: HardState | undefined;
  /** Why the member stopped; undefined: it has not. After that it must send nothing. */
  stopped: FlotillaError | undefined;
}

/**
 * Does what the engine asks for in the only safe order: save, then send, then apply, then answer. After a failed write the
 * file's contents are unknown, so every error stops the member.
 */
export async function handleReady(core: Core, ready: Ready): Promise<void> {
  for (const message of ready.messages) addLogEvidence(core.node, message);

  const late = sendEarly(core, ready);
  if (!(await save(core, ready))) return;

  for (const message of late) {
    core.formerLeaders.sending(message);
    core.transport.send(message);
  }

  if (!ready.snapshot.isEmptySnap()) install(core, ready.snapshot);
  for (const entry of ready.committedEntries) apply(core, entry);
  noteRole(core);
  for (const { requestCtx, index } of ready.readStates) core.reads.confirmed(requestCtx, index);

  if (ready.readStates.length > 0) {
    postponeHeartbeat(core.node);
  }

  core.reads.applied(core.applied);
  core.node.advance(ready);
  await compactWhenDue(core);
}

/**
 * Sends the messages that need not wait for the write to disk, and returns the others.
 *
 * A leader may send its entries while its own disk still writes, which saves the latency of one disk. Answers are processed only
 * after the write. This does not work with a single voter, where an appended entry is committed at once.
 */
function sendEarly(core: Core, ready: Ready): Message[] {
  const { node, transport } = core;
  const { raft, prevHardSt } = node;
  const isSameTerm = raft.term === prevHardSt.term && raft.vote === prevHardSt.vote;
  if (raft.lead !== raft.id || !isSameTerm || raft.prs.isSingleton() || changesMembers(ready)) {
    return ready.messages;
  }

  const isEarly = ({ type }: Message) => type === MessageType.MsgApp || type === MessageType.MsgHeartbeat;
  for (const message of ready.messages.filter(isEarly)) transport.send(message);
  return ready.messages.filter((message) => !isEarly(message));
}

/**
 * Whether a change of members is about to be applied. Nothing is then sent before the write.
 *
 * A member that applies a change of members must not forget it. A removed member leaves once it is told: of two, the other one
 * would wait for its vote forever. A promoted member may not know of its vote yet, and would refuse it to a leader that has lost
 * the entry.
 */
const changesMembers = ({ committedEntries }: Ready): boolean =>
  committedEntries.some(({ type }) => type === EntryType.EntryConfChange);

const confirmsLeader = ({ readStates, messages }: Ready): boolean =>
  readStates.length > 0 || messages.some(({ type }) => type === MessageType.MsgHeartbeatResp);

const areRoutine = ({ stateMachine }: Core, entries: readonly Entry[]): boolean =>
  entries.length > 0 && entries.every((entry) => isRoutine(stateMachine, entry));

/** The engine hands over a long run of committed entries in parts. */
const commitsOnlyRoutine = (core: Core, { committedEntries, hardState, mustSync }: Ready): boolean =>
  !mustSync && committedEntries.at(-1)?.index === hardState.commit && areRoutine(core, committedEntries);

/** Saves everything as one record; false if the member was stopped meanwhile. */
async function save(core: Core, ready: Ready): Promise<boolean> {
  const snapshot = ready.snapshot.isEmptySnap() ? undefined : ready.snapshot;
  const hasState = !ready.hardState.isEmptyHardState();
  const { entries } = ready;
  if (hasState) core.unsavedState = ready.hardState;
  if (core.beforeRoutineSync && areRoutine(core, entries)) await core.beforeRoutineSync();

  if (snapshot || entries.length > 0 || (hasState && !commitsOnlyRoutine(core, ready))) {
    core.log.append({ snapshot, entries, hardState: core.unsavedState });
    core.unsavedState = undefined;
  }

  if (ready.mustSync || snapshot || changesMembers(ready)) await core.log.sync();
  if (snapshot) core.storage.install(snapshot);
  core.storage.append(entries);
  if (core.beforeConfirming && confirmsLeader(ready)) await core.beforeConfirming();

  return core.stopped === undefined;
}

/** Records that a leader of the present term was in office at this time. */
export function recordLeaderInOffice(core: Core, atMs: number): void {
  core.currentAtMs = Math.max(core.currentAtMs ?? atMs, atMs);
  if (core.commandTerm === core.node.raft.term) {
    core.ledAtMs = core.currentAtMs;
  }
}

function install(core: Core, snapshot: Snapshot): void {
  core.stateMachine.restore(core.membership.restore(snapshot));
  core.applied = snapshot.metadata.index;
  core.commandTerm = snapshot.metadata.term;
  core.transport.setPeers(core.membership.addresses());
}

function apply(core: Core, entry: Entry): void {
  const { index, term, data } = entry;
  let result: unknown;
  if (entry.type === EntryType.EntryConfChange) {
    changeMembers(core, entry);
  } else if (typeof data === "string") {
    // The entry with which a new leader begins has no data.
    result = core.stateMachine.apply({ index, term, data });
    core.commandTerm = term;
  }

  core.applied = index;
  core.proposals.settle(entry, result);
}

function changeMembers({ node, membership, reads, transport }: Core, entry: Entry): void {
  const change = changeOf(entry);
  const confState = node.applyConfChange(change);
  membership.changed(change, confState);
  transport.setPeers(membership.addresses());
  reads.restart();

  // The engine lets a removed leader continue, and it would answer reads with old data.
  const isVoter = confState.voters.includes(node.raft.id);
  if (!isVoter && node.raft.lead === node.raft.id) node.raft.becomeFollower(node.raft.term, "");
}

function noteRole({ node, roles, proposals, reads }: Core): void {
  const before = roles.current();
  if (!roles.note() || before.role !== "leader") return;

  const after = roles.current();
  if (after.role === "leader" && after.term === before.term) return;

  proposals.abandon(leadershipLost());
  reads.abandon(notLeader(node.raft.lead));
}

async function compactWhenDue(core: Core): Promise<void> {
  const { base, added } = core.log.size();
  if (added >= Math.max(core.compactBytes, 2 * base)) await compact(core);
}

/** Replaces the applied entries by a snapshot. Call it only between two turns of the engine. */
export async function compact(core: Core): Promise<void> {
  const hardState = core.node.raft.hardState();
  await core.log.rewrite({
    snapshot: currentSnapshot(core),
    entries: core.storage.entriesAfter(core.applied),
    hardState,
  });

  core.storage.compact(core.applied, core.compactBytes / 4);
}

/** The applied state with the members of the same moment. It also works while entries are being applied. */
export function currentSnapshot(
  core: Pick<Core, "applied" | "storage" | "membership" | "stateMachine">,
): Snapshot {
  const { applied, storage, membership, stateMachine } = core;
  return membership.snapshot(applied, storage.termOf(applied), stateMachine.snapshot());
}
