import { runAsRoot } from "../ssh/exec.ts";
import type { Connection } from "../ssh/ssh.ts";

/** How often to look: a process may use a mount for short moments only. */
const LOOKS = 10;
const LIMIT_MS = 5_000;

/** Mounts below a mount keep it busy too. A process may end during the search. */
const script = `at=$1 look=0
while [ $look -lt ${LOOKS} ]; do
  for pid in $(timeout 1 find /proc/[0-9]*/cwd /proc/[0-9]*/root /proc/[0-9]*/exe /proc/[0-9]*/fd /proc/[0-9]*/map_files \\
    -maxdepth 1 \\( -lname "$2" -o -lname "$2/*" \\) 2>/dev/null | cut -d/ -f3 | sort -un); do
    read -r name 2>/dev/null </proc/$pid/comm && user=$(stat -c %U /proc/$pid 2>/dev/null) && echo "$name (pid $pid, user $user)" && look=${LOOKS}
  done
  while read -r _ _ _ _ where _; do
    case $where in "$at"/*) echo "the mount $where"; look=${LOOKS} ;; esac
  done </proc/self/mountinfo
  look=$((look + 1)); [ $look -gt ${LOOKS} ] || sleep 0.1
done`;

/** The users of what is mounted at `path`: `bash (pid 354, user root)`. Never rejects; empty: nobody was found. */
export async function findMountUsers(connection: Connection, path: string): Promise<readonly string[]> {
  const pattern = path.replaceAll(/[\\*?[\]]/g, "\\$&");
  const argv = ["sh", "-c", script, "flotilla-mount-users", path, pattern];
  try {
    const { stdout } = await runAsRoot(connection, argv, { limitMs: LIMIT_MS });
    return stdout.split("\n").filter((line) => line !== "");
  } catch {
    return []; // The names are only for the error message.
  }
}
