import { edit, type Mutant, ofScene, planted, violations } from "./mutant.ts";

const ofMembers = (mutant: Mutant): Mutant => ofScene("members", mutant);

/** Against the rules for the driver of the Raft engine: raft.md. */
export const memberMutants: Readonly<Record<string, Mutant>> = {
  "disk-lost": ofMembers(planted("lease.md 18: a Raft id is never used again", violations.lostEntries)),
  "no-fsync": ofMembers(
    planted("raft.md 1: a Ready is on the disk before it is answered", violations.lostEntries),
  ),
  "local-reads": ofMembers(planted("raft.md 5: reads are confirmed by a quorum", violations.staleRead)),
  "answers-before-saving": ofMembers(
    edit("raft.md 1: a follower answers what is on its disk", violations.lostEntries, [
      "core/raft/ready.ts",
      "const late = sendEarly(core, ready);",
      "for (const message of ready.messages) core.transport.send(message); const late: Message[] = ready.messages.length < 0 ? sendEarly(core, ready) : [];",
    ]),
  ),
  "applies-before-saving": ofMembers(
    edit(
      "raft.md 1: what is applied is on the disk",
      violations.staleRead,
      [
        "core/raft/ready.ts",
        "const late = sendEarly(core, ready);",
        "const late = sendEarly(core, ready); for (const entry of ready.committedEntries) if (entry.index === core.applied + 1) apply(core, entry);",
      ],
      [
        "core/raft/ready.ts",
        "for (const entry of ready.committedEntries) apply(core, entry);",
        "for (const entry of ready.committedEntries) if (entry.index === core.applied + 1) apply(core, entry);",
      ],
    ),
  ),
  "singleton-sends-early": ofMembers(
    edit("raft.md 1: a single voter sends after its disk has written", violations.lostEntries, [
      "core/raft/ready.ts",
      "!isSameTerm || raft.prs.isSingleton() ||",
      "!isSameTerm ||",
    ]),
  ),
  "change-unsaved": ofMembers(
    edit("a removal is on the disk of whoever tells the removed one of it", /no leader after the faults/, [
      "core/raft/ready.ts",
      "ready.mustSync || snapshot || changesMembers(ready)",
      "ready.mustSync || snapshot",
    ]),
  ),
  "tail-kept": ofMembers(
    edit("a torn tail is cut off before anything is written behind it", /the Raft log is corrupt/, [
      "core/raft/log-file.ts",
      "if (records.end < content.length || content.length === 0)",
      "if (content.length === 0)",
    ]),
  ),
  "stale-conf-state": ofMembers(
    edit(
      "raft.md 3: a snapshot has the members of its own index",
      violations.memberBehind,
      [
        "core/raft/membership.ts",
        "let confState = new ConfState();",
        "let confState = new ConfState(); let stale: ConfState | undefined;",
      ],
      [
        "core/raft/membership.ts",
        "return snapshotAt(index, term, new ConfState(confState), {",
        "return snapshotAt(index, term, (stale ??= new ConfState(confState)), {",
      ],
    ),
  ),
  "round-shared": ofMembers(
    edit("raft.md 5: a confirmation begins after it was asked for", violations.staleRead, [
      "core/raft/reads.ts",
      "if (waiting.length === 0 || rounds.size >= maxRounds) return;",
      "const under = [...rounds.keys()].at(-1); if (under !== undefined) { rounds.set(under, [...(rounds.get(under) ?? []), ...waiting]); waiting = []; } if (waiting.length === 0 || rounds.size >= maxRounds) return;",
    ]),
  ),
  "snapshot-unreported": ofMembers(
    edit("raft.md 7: what became of a snapshot is reported", violations.memberBehind, [
      "core/raft/member.ts",
      "report(() => node.reportSnapshot(id, isSent ? SnapshotFinish : SnapshotFailure));",
      "report(() => void [id, isSent, SnapshotFinish, SnapshotFailure]);",
    ]),
  ),
};
