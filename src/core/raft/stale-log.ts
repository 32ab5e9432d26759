// Raft assumes that a disk keeps what was synced, but a restored backup takes it back in time. A member may then lack entries
// that it has acknowledged, or have committed some that a restored majority lacks. Either log is stale (raft.md, rule 15).
// The checks use fields of messages that the engine, and thus every earlier release, ignores.

import { createHash } from "node:crypto";
import { sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import type { Disk } from "./disk.ts";
import { type Entry, Message, MessageType, ProgressStateType, type RawNode, roleOf } from "./engine.ts";
import type { Core } from "./ready.ts";

const { MsgApp, MsgHeartbeat, MsgPreVote, MsgPreVoteResp, MsgUnreachable } = MessageType;

/** Holds the ID of the member. Bootstrap looks for this file too. */
const MARKER = "stale-log";

/** The member's own connections may not be open yet, so its notice is repeated. */
const NOTICES = 8;
const NOTICE_INTERVAL_MS = 250;

const staleLogError = (): FlotillaError =>
  new FlotillaError(
    "log-stale",
    "this member's log no longer matches the cluster's, as after the restore of a disk (to rejoin, run flotillactl bootstrap)",
  );

/** 0 if the entry is absent or compacted. */
const termAt = ({ raft }: RawNode, index: number): number => raft.raftLog.term(index)[0];

/** Two histories can have different commands at the same index and term. */
const digestOf = (entry: Entry | undefined): string | null =>
  typeof entry?.data === "string" ? createHash("sha256").update(entry.data).digest("base64") : null;

const digestAt = ({ raft: { raftLog } }: RawNode, index: number): string | null =>
  digestOf(raftLog.entries(index, 0)[0]?.[0]);

const areKnownToDiffer = <T>(one: T, other: T): boolean => Boolean(one && other) && one !== other;

/** Whether the log has another entry at `index`. */
const contradicts = (node: RawNode, index: number, term: number, digest: string | null): boolean =>
  areKnownToDiffer(term, termAt(node, index)) || areKnownToDiffer(digest, digest && digestAt(node, index));

const lacks = (node: RawNode, index: number, term: number, digest: string | null): boolean =>
  index > node.raft.raftLog.lastIndex() || contradicts(node, index, term, digest);

/** Adds what the receiver needs to compare its log with this one. */
export function addLogEvidence(node: RawNode, message: Message): void {
  const { type, to, index, logTerm, commit } = message;
  const isProbe = type === MsgApp && node.raft.prs.progress.get(to)?.state === ProgressStateType.StateProbe;

  if (type === MsgHeartbeat) {
    message.logTerm = termAt(node, commit);
  } else if (isProbe && termAt(node, index) === logTerm) {
    message.context = digestAt(node, index);
  } else if (type === MsgPreVoteResp && !message.reject) {
    message.index = node.raft.raftLog.committed;
    message.logTerm = termAt(node, message.index);
    message.context = digestAt(node, message.index);
  }
}

/** Gives a message to the engine, unless it shows that the two logs have parted. Throws "log-stale". */
export function stepChecked({ node, membership }: Core, message: Message): void {
  const { raft } = node;
  const { type, from, term, index, logTerm, commit, context } = message;

  // With this vote, the member would overwrite what the voter has committed.
  if (type === MsgPreVoteResp && lacks(node, index, logTerm, context)) return;

  // A single voter hears a leader or an unknown candidate only if its log predates the other members.
  const leadsAlone = roleOf(node) === "leader" && raft.prs.isSingleton();
  const isRival = type === MsgHeartbeat || (type === MsgPreVote && !raft.prs.progress.has(from));
  if (leadsAlone && isRival && !membership.isRemoved(from)) throw staleLogError();

  if (type === MsgApp && term >= raft.term && hasOtherHistory(node, message)) throw staleLogError();

  // A heartbeat commits only what its receiver has acknowledged.
  if (type === MsgHeartbeat && term >= raft.term && lacks(node, commit, logTerm, null)) {
    if (raft.prs.voterNodes().length !== 2) throw staleLogError();

    // Of two voters, the other has every entry, but no quorum to replace this one. In a new term it sends them again.
    raft.becomeFollower(term + 1, "");
  }

  node.step(message);
}

/** Whether the leader contradicts an entry that is committed here, or that has the same term. */
function hasOtherHistory(node: RawNode, { index, logTerm, context, entries }: Message): boolean {
  const { committed } = node.raft.raftLog;
  const isFinal = (at: number, term: number): boolean => at <= committed || termAt(node, at) === term;

  // The first condition also covers compacted entries, because terms never decrease along a log.
  const conflicts = (at: number, term: number, digest: string | null): boolean =>
    (at <= committed && term > termAt(node, committed)) || contradicts(node, at, term, digest);

  return (
    (isFinal(index, logTerm) && conflicts(index, logTerm, context)) ||
    entries.some(
      (entry) => isFinal(entry.index, entry.term) && conflicts(entry.index, entry.term, digestOf(entry)),
    )
  );
}

export const isStaleLogNotice = ({ type }: Message): boolean => type === MsgUnreachable;

/** Keeps a stopped member from starting again, and tells the others why it is down. */
export async function recordStaleLog(
  { node, membership, heardAt, transport, clock }: Core,
  disk: Disk,
): Promise<void> {
  const from = node.raft.id;
  await disk.replace(MARKER, Buffer.from(from));

  for (let sent = 0; sent < NOTICES; sent++) {
    for (const to of new Set([...membership.addresses().keys(), ...heardAt.keys()])) {
      if (to !== from) transport.send(new Message({ type: MsgUnreachable, to, from }));
    }

    await sleep(clock, NOTICE_INTERVAL_MS);
  }
}

export async function expectNoStaleLog(disk: Disk, id: string): Promise<void> {
  if ((await disk.read(MARKER))?.toString() === id) throw staleLogError();
}
