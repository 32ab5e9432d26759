// Machines have the same shared directory if each of them sees a marker file that one of them wrote. This file runs
// storage-look.sh, which writes or looks for that file on one machine. ../controller/storages.ts compares the answers.

import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";

// Shared directories

export interface StorageQuestion {
  /** `mark`: first writes the mark, if possible. */
  readonly verb: "look" | "mark";
  /** The source of the bind mounts. */
  readonly what: string;
  readonly mark: string | null;
  /** Their mount points. */
  readonly wheres: readonly string[];
}

/** How much longer than its own timeout the leader waits for a machine, in milliseconds. */
const INSPECTION_GRACE_MS = 1_000;
const INSPECTION_OUTPUT_BYTES_MAX = 4_096;

/** Never rejects; undefined: the machine could not tell. */
export async function inspectStorage(
  connection: Connection,
  { verb, what, mark, wheres }: StorageQuestion,
): Promise<StorageObservation | undefined> {
  try {
    const { exitCode, stdout } = await runScript(connection, {
      shell: "bash",
      text: storageScript,
      name: "flotilla-storage",
      args: [verb, what, mark ?? "", ...wheres],
      killAfterS: INSPECTION_S_MAX,
      limitMs: INSPECTION_S_MAX * 1_000 + INSPECTION_GRACE_MS,
      outputBytesMax: INSPECTION_OUTPUT_BYTES_MAX,
    });

    return exitCode === 0 ? parseStorageObservation(stdout) : undefined;
  } catch {
    return undefined; // The connection may be lost. The machine is inspected again later.
  }
}

/** What one machine has at the source of a bind mount. */
export type StorageObservation =
  | { readonly kind: "missing" }
  | {
      readonly kind: "there";
      readonly isMounted: boolean;
      /** The directory contains the requested mark. */
      readonly isMarked: boolean;
      /** The directory is on a local disk. */
      readonly isOwn: boolean;
      readonly inode: string;
      /** The last change of the directory, in nanoseconds. Only one file system shows two machines the same inode and time. */
      readonly changedAt: string;
      /** Any mark that the directory contains. */
      readonly found: string | null;
    };

/** Parses the output of `storageScript`; undefined if it is invalid. */
export function parseStorageObservation(text: string): StorageObservation | undefined {
  if (text.trim() === "missing") return { kind: "missing" };

  const [, mounted, marked, own, inode = "", changedAt = "", found = ""] =
    /^there (yes|no) (yes|no) (yes|no) (\d+) (\S+) ?(\S*)\n?$/.exec(text) ?? [];
  if (mounted === undefined) return undefined;

  return {
    kind: "there",
    isMounted: mounted === "yes",
    isMarked: marked === "yes",
    isOwn: own === "yes",
    inode,
    changedAt,
    found: isMark(found) ? found : null,
  };
}

/** The mark becomes part of a unit on every machine. */
const isMark = (name: string): boolean => name.startsWith(markPrefix) && /^[a-z0-9.-]{1,64}$/.test(name);

/** The prefix of the file that marks shared storage. */
export const markPrefix = ".flotilla-shared-";

/** An unresponsive file server would otherwise block the inspection forever. */
const INSPECTION_S_MAX = 5;

/**
 * Inspects the storage behind bind mounts: `look|mark WHAT MARK WHERE...`. It answers `missing`, or `there MOUNTED MARKED OWN
 * INODE CHANGED FOUND`: whether it is mounted at one of WHERE, whether root sees MARK in it, whether it is on a disk of this
 * machine alone, its inode and when it was changed, and any mark that it contains.
 *
 * `mark` writes the mark first: as root, or as the owner of the directory where an NFS server squashes root.
 */
export const storageScript = shellScript("features/volumes/scripts/storage-look.sh", {
  MARK_PREFIX: markPrefix,
});
