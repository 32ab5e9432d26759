import { createHash } from "node:crypto";
import { FlotillaError } from "../../error.ts";
import { runAsRoot } from "./exec.ts";
import type { Connection } from "./ssh.ts";

/**
 * `USER KEY FINGERPRINT [KEY FINGERPRINT...]`: removes the keys from the authorized_keys of that user and of root, and ends
 * the sessions that were opened with them. Prints how many lines and sessions that were.
 */
export const dropKeysScript = `user=$1 count=0; shift
for home in $(getent passwd "$user" root | cut -d: -f6 | sort -u); do
  for file in "$home/.ssh/authorized_keys" "$home/.ssh/authorized_keys2" "$home"/.ssh/authorized_keys.d/*; do
    [ -f "$file" ] && file=$(readlink -f "$file") || continue
    number=0
    for word; do
      number=$((number + 1))
      [ $((number % 2)) = 1 ] && grep -qF -- "$word" "$file" || continue
      cp -p "$file" "$file.flotilla" && { grep -vF -- "$word" "$file" >"$file.flotilla"; mv "$file.flotilla" "$file"; } || exit 1
      count=$((count + 1))
    done
  done
done
for word; do
  case $word in SHA256:*) ;; *) continue ;; esac
  for pid in $(journalctl -b --quiet --no-pager --output=short SYSLOG_IDENTIFIER=sshd + SYSLOG_IDENTIFIER=sshd-session |
      grep -F "$word" | sed -n 's/.*sshd[a-z-]*\\[\\([0-9]*\\)\\]: Accepted .*/\\1/p'); do
    read -r name 2>/dev/null <"/proc/$pid/comm" || continue
    case $name in sshd*) kill -KILL "$pid" && count=$((count + 1)) ;; esac
  done
done
echo $count`;

const LIMIT_MS = 60_000;

/** The fingerprint of `ssh-ed25519 AAAA...`, as sshd logs it. */
export const fingerprintOf = (key: string): string => {
  const blob = Buffer.from(key.split(" ")[1] ?? "", "base64");
  return `SHA256:${createHash("sha256").update(blob).digest("base64").replace(/=+$/, "")}`;
};

/** Resolves with the number of removed lines and ended sessions. Rejects with "keys-kept" or the connection's end. */
export async function dropKeys(connection: Connection, keys: readonly string[]): Promise<number> {
  const words = keys.flatMap((key) => [key.split(" ").slice(0, 2).join(" "), fingerprintOf(key)]);
  const command = ["sh", "-c", dropKeysScript, "drop-keys", connection.user, ...words];
  const { exitCode, stdout, stderr } = await runAsRoot(connection, command, { limitMs: LIMIT_MS });
  if (exitCode === 0) return Number(stdout);
  throw new FlotillaError("keys-kept", `keys of removed members are still accepted: ${stderr.trim()}`, {
    at: connection.at,
  });
}
