import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { shellScript } from "../../../util/shell-script.ts";

/** A question about the storage behind bind mounts. */
export interface StorageQuestion {
  /** `mark`: first writes the mark, if possible. */
  readonly verb: "look" | "mark";
  /** The path that is bound. */
  readonly what: string;
  readonly mark: string | null;
  /** Where it is bound to. */
  readonly wheres: readonly string[];
}

/** How much later than the machine itself we give up, in milliseconds. */
const GRACE_MS = 1_000;
const OUTPUT_BYTES_MAX = 4_096;

/** Never rejects; undefined: the machine could not tell. */
export async function lookAtStorage(
  connection: Connection,
  { verb, what, mark, wheres }: StorageQuestion,
): Promise<Look | undefined> {
  try {
    const { exitCode, stdout } = await runScript(connection, {
      shell: "bash",
      text: storageScript,
      name: "flotilla-storage",
      args: [verb, what, mark ?? "", ...wheres],
      killAfterS: LOOK_S_MAX,
      limitMs: LOOK_S_MAX * 1_000 + GRACE_MS,
      outputBytesMax: OUTPUT_BYTES_MAX,
    });
    return exitCode === 0 ? parseLook(stdout) : undefined;
  } catch {
    return undefined; // The connection may be gone. Another look follows.
  }
}

/** What one machine has where a mount's storage should be. */
export type Look =
  | { readonly kind: "missing" }
  | {
      readonly kind: "there";
      /** Something uses it. */
      readonly isMounted: boolean;
      /** The mark that was asked for lies in it. */
      readonly isMarked: boolean;
      /** It is on a disk that no other machine has. */
      readonly isOwn: boolean;
      readonly inode: string;
      /** The last change of the directory, in nanoseconds. Only one file system shows two machines the same inode and time. */
      readonly changedAt: string;
      /** Any mark that lies there. */
      readonly found: string | null;
    };

/** The answer of storageScript; undefined if it cannot be understood. */
export function parseLook(text: string): Look | undefined {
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

/** The time limit for a look, in seconds: a server that does not answer would hang it. */
export const LOOK_S_MAX = 5;

/**
 * Looks at the storage behind bind mounts: `look|mark WHAT MARK WHERE...`. It answers `missing`, or `there MOUNTED MARKED OWN
 * INODE CHANGED FOUND`: whether it is mounted at one of WHERE, whether root sees MARK in it, whether it is on a disk of this
 * machine alone, its inode and when it was changed, and a mark that lies there.
 *
 * `mark` writes the mark before: as root, or as the owner of the directory where an NFS server squashes root.
 */
export const storageScript = shellScript("features/volumes/scripts/storage-look.sh", {
  MARK_PREFIX: markPrefix,
});
