// A member keeps its Raft state in one append-only file: a snapshot, followed by all later changes. A crash can leave
// half a record at the end, which is cut off; any other damage is an error. This file reads and writes that log, and
// creates the first one of a new cluster.

import { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import type { StateMachine } from "./consensus.ts";
import type { AppendFile, Disk } from "./disk.ts";
import { Entry, EntryType, HardState, type Snapshot } from "./engine.ts";
import { createMembership, firstSnapshot } from "./membership.ts";
import { corrupt, decodeRecords, encodeRecord, type StoredRecord } from "./record.ts";
import { entrySchema, snapshotSchema, toSnapshot } from "./snapshot.ts";

/** What one turn of the engine has to save, in one record: a crash leaves all of it or nothing. */
export interface Saved {
  readonly snapshot: Snapshot | undefined;
  readonly entries: readonly Entry[];
  readonly hardState: HardState | undefined;
}

/** The member's only file of state: a snapshot, and all later changes in order. */
export interface LogFile {
  append(saved: Saved): void;
  sync(): Promise<void>;
  /** Bytes appended since the last `rewrite`, and the bytes that it wrote. */
  size(): { readonly base: number; readonly added: number };
  /** Replaces the log by `saved`, durably. If the disk has no room for both, the log stays, and counts as smaller for a while. */
  rewrite(saved: Saved): Promise<void>;
  close(): Promise<void>;
}

export const logName = "log";

/** A rewrite that found the disk full is due again after so many more bytes. */
const RETRY_BYTES = 256 << 10;

const savedSchema = z.object({
  snapshot: snapshotSchema.optional(),
  entries: z.array(entrySchema),
  hardState: z.object({ term: z.int(), vote: z.string(), commit: z.int() }).optional(),
});

export function encodeSaved(saved: Saved): Buffer {
  return Buffer.from(JSON.stringify(saved));
}

/** Opens the log of `disk`, cuts off a torn tail (`tornBytes`), and returns its contents. Throws "log-corrupt" for other damage. */
export async function openLogFile(disk: Disk): Promise<{ log: LogFile; saved: Saved; tornBytes: number }> {
  const name = `${disk.path}/${logName}`;
  const content = (await disk.read(logName)) ?? Buffer.alloc(0);
  const records = decodeRecords(content, name);

  if (records.end < content.length || content.length === 0) {
    await disk.replace(logName, content.subarray(0, records.end));
  }

  const saved = replay(records.records, name);
  let { sum } = records;
  let base = 0;
  let added = records.end;
  let file: AppendFile = await disk.append(logName);

  const log: LogFile = {
    append: (next) => {
      const record = encodeRecord(encodeSaved(next), sum);
      file.write(record.bytes);
      sum = record.sum;
      added += record.bytes.length;
    },
    sync: () => file.sync(),
    size: () => ({ base, added }),
    rewrite: async (next) => {
      const record = encodeRecord(encodeSaved(next), 0);
      try {
        await disk.replace(logName, record.bytes);
      } catch (error) {
        if (!(error instanceof FlotillaError) || error.code !== "disk-full") throw error;
        added -= RETRY_BYTES;
        return;
      }

      await file.close();
      file = await disk.append(logName);
      ({ sum } = record);
      base = record.bytes.length;
      added = 0;
    },
    close: () => file.close(),
  };

  return { log, saved, tornBytes: content.length - records.end };
}

/** Combines the records: a snapshot starts anew, and entries replace those with the same and higher indexes. */
function replay(records: readonly StoredRecord[], name: string): Saved {
  let snapshot: Snapshot | undefined;
  let hardState: HardState | undefined;
  let entries: Entry[] = [];

  for (const { payload, offset } of records) {
    const saved = savedSchema.parse(JSON.parse(payload.toString()));
    if (saved.snapshot) {
      snapshot = toSnapshot(saved.snapshot);
      entries = [];
    }

    const first = saved.entries[0];
    if (first) {
      const at = first.index - (snapshot?.metadata.index ?? 0) - 1;
      if (at < 0 || at > entries.length) throw corrupt(name, offset, "entry index out of sequence");

      entries.length = at;

      // A loop: spreading a long log into push() overflows the stack.
      for (const each of saved.entries) entries.push(new Entry(each));
    }

    if (saved.hardState) hardState = new HardState(saved.hardState);
  }

  return { snapshot, entries, hardState: alignedWithSnapshot(hardState, snapshot) };
}

/** The snapshot may be newer than the saved state: term and commit are at least the snapshot's. */
function alignedWithSnapshot(
  hardState: HardState | undefined,
  snapshot: Snapshot | undefined,
): HardState | undefined {
  if (!snapshot) return hardState;

  const { index, term } = snapshot.metadata;
  const { term: ownTerm, vote, commit } = hardState ?? new HardState();
  return new HardState({
    term: Math.max(term, ownTerm),
    vote: ownTerm < term ? "" : vote,
    commit: Math.max(index, commit),
  });
}

/** Whether the data directory has no log yet: its member must be founded or join. */
export async function isBlank(disk: Disk): Promise<boolean> {
  return ((await disk.read(logName))?.length ?? 0) === 0;
}

/**
 * Makes the log of one of a new cluster's first members. All of them must get the same members and state, and none may have
 * been a member before. Any other member joins with an empty log. Throws "data-directory-used".
 */
export async function foundMember(
  disk: Disk,
  first: { readonly members: readonly { id: string; address: string }[]; readonly state: string },
): Promise<void> {
  if (!(await isBlank(disk))) {
    throw new FlotillaError("data-directory-used", "the data directory already contains a Raft log", {
      at: disk.path,
    });
  }

  const snapshot = firstSnapshot(first.members, first.state);
  const hardState = new HardState({ term: 1, commit: 1 });
  await disk.replace(logName, encodeRecord(encodeSaved({ snapshot, entries: [], hardState }), 0).bytes);
}

export const isRoutine = (stateMachine: StateMachine, { data }: Entry): boolean =>
  typeof data === "string" && stateMachine.isRoutine?.(data) === true;

/** The end of a log. */
export interface LastEntry {
  readonly index: number;
  readonly term: number;
  /** How many entries this member did not see committed, apart from routine ones. */
  readonly uncommitted: number;
}

/** Applies the whole log of a stopped member to `stateMachine`; undefined: the member was never part of a cluster. */
export async function replayLog(disk: Disk, stateMachine: StateMachine): Promise<LastEntry | undefined> {
  const { log, saved } = await openLogFile(disk);
  await log.close();

  const { snapshot, entries, hardState } = saved;
  if (!snapshot) return undefined;

  stateMachine.restore(createMembership().restore(snapshot));
  for (const { index, term, type, data } of entries) {
    if (type === EntryType.EntryNormal && typeof data === "string") stateMachine.apply({ index, term, data });
  }

  const { index, term } = entries.at(-1) ?? snapshot.metadata;
  const commit = hardState?.commit ?? index;
  const uncommitted = entries.filter((entry) => entry.index > commit && !isRoutine(stateMachine, entry));
  return { index, term, uncommitted: uncommitted.length };
}
