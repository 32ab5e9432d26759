import { runScript } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import { LOOK_S_MAX, type Look, parseLook, storageScript } from "./storage-look.ts";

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
