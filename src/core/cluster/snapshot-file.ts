// The format of the file that `flotillactl snapshot save` writes: the whole replicated state, with a header and a
// checksum. The code calls its contents a `Backup`, because Raft has snapshots of its own. restore.ts founds a cluster
// from it.

import { createHash } from "node:crypto";
import { z } from "zod";
import { FlotillaError } from "../../util/error.ts";
import { formats } from "../format.ts";
import type { ClusterState } from "./state.ts";
import { loadState, saveState } from "./state.ts";

/** The position in the log and the time at which a snapshot was taken. */
interface SnapshotPosition {
  /** The Raft index and term of the last applied entry. */
  readonly index: number;
  readonly term: number;
  /** In milliseconds since the epoch. */
  readonly savedAt: number;
  /** The version of Flotilla. */
  readonly version: string;
}

/** A snapshot of the cluster. It contains the secrets of units and fencing devices. */
export interface Backup extends SnapshotPosition {
  readonly state: ClusterState;
}

const headSchema = z.object({
  flotilla: z.literal("snapshot"),
  format: z.number(),
  cluster: z.string(),
  index: z.int(),
  term: z.int(),
  savedAt: z.iso.datetime(),
  version: z.string(),
});

const FORMAT = 1;

/** Three lines: a header, the state, and a checksum of both, which reveals a truncated file. */
export function encodeBackup({ state, index, term, savedAt, version }: Backup): string {
  const { cluster } = state;
  const saved = new Date(savedAt).toISOString();
  const head = { flotilla: "snapshot", format: FORMAT, cluster, index, term, savedAt: saved, version };
  return withChecksum(JSON.stringify(head), saveState(state));
}

export function withChecksum(head: string, state: string): string {
  const body = `${head}\n${state}\n`;
  return `${body}${sumOf(body)}\n`;
}

/** A snapshot whose checksum is right. Its state may have any format. */
interface VerifiedBackup {
  readonly head: z.infer<typeof headSchema>;
  /** The whole file, as `encodeBackup` writes it. */
  readonly text: string;
  readonly format: number;
  readonly units: readonly { readonly name: string }[];
  readonly machines: number;
}

/** Reads a snapshot. Throws "format-unknown" and the errors of `verifyBackup`. */
export function decodeBackup(given: string, at: string): Backup {
  const { head, text, format } = verifyBackup(given, at);
  const { index, term, version } = head;
  if (format > formats.max) {
    throw new FlotillaError(
      "format-unknown",
      `the snapshot has storage format ${format}, but this version supports formats up to ${formats.max}`,
      {
        at,
        hint: `use Flotilla ${version}, which wrote the snapshot, or a later version`,
      },
    );
  }

  return {
    index,
    term,
    version,
    savedAt: Date.parse(head.savedAt),
    state: loadState(text.split("\n")[1] ?? ""),
  };
}

/** Throws "snapshot-invalid", "snapshot-damaged", "snapshot-format"; `at` names the file. */
export function verifyBackup(text: string, at: string): VerifiedBackup {
  const [first = "", state = "", sum = "", end] = text.split("\n", 4);
  const head = headOf(first, at);

  if (end !== "" || sumOf(`${first}\n${state}\n`) !== sum) {
    throw new FlotillaError("snapshot-damaged", "the snapshot does not match its checksum", {
      at,
      hint: "the file is truncated or was modified; use another copy",
    });
  }

  // A stored snapshot may declare a lower format and no events, and have the true values in `actual`.
  const { actual, ...declared } = JSON.parse(state);
  const saved = { ...declared, ...actual };
  return {
    head,
    text: actual ? withChecksum(first, JSON.stringify(saved)) : text,
    format: saved.format,
    units: saved.units ?? [],
    machines: saved.machines?.length ?? 0,
  };
}

/** A header has about 200 characters. Parsing a long line of another file could take gigabytes. */
const HEAD_LENGTH_MAX = 4_096;

function headOf(line: string, at: string): z.infer<typeof headSchema> {
  let head: unknown;
  try {
    head = line.length > HEAD_LENGTH_MAX ? undefined : JSON.parse(line);
  } catch {
    head = undefined; // It is refused below.
  }

  const parsed = headSchema.safeParse(head);
  if (!parsed.success) {
    throw new FlotillaError("snapshot-invalid", "the file is not a cluster snapshot", {
      at,
      hint: "create a snapshot with flotillactl snapshot save",
    });
  }

  if (parsed.data.format === FORMAT) return parsed.data;

  throw new FlotillaError(
    "snapshot-format",
    `the snapshot has file format ${parsed.data.format}, but this version reads format ${FORMAT}`,
    { at, hint: `use Flotilla ${parsed.data.version}, which wrote the snapshot` },
  );
}

const sumOf = (text: string): string => `sha256:${createHash("sha256").update(text).digest("hex")}`;
