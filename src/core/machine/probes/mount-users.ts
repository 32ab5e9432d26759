import { shellScript } from "../../../util/shell-script.ts";
import { runScript } from "../script.ts";
import type { Connection } from "../ssh/ssh.ts";

/** How often to look: a process may use a mount for short moments only. */
const LOOKS = 10;
const LIMIT_MS = 5_000;

/** Mounts below a mount keep it busy too. A process may end during the search. */
const script = shellScript("core/machine/probes/mount-users.sh", { LOOKS }).trimEnd();

/** The users of what is mounted at `path`: `bash (pid 354, user root)`. Never rejects; empty: nobody was found. */
export async function findMountUsers(connection: Connection, path: string): Promise<readonly string[]> {
  const pattern = path.replaceAll(/[\\*?[\]]/g, "\\$&");
  try {
    const { stdout } = await runScript(connection, {
      shell: "sh",
      text: script,
      name: "flotilla-mount-users",
      args: [path, pattern],
      limitMs: LIMIT_MS,
    });
    return stdout.split("\n").filter((line) => line !== "");
  } catch {
    return []; // The names are only for the error message.
  }
}
