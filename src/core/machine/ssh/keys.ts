// Generates the SSH keys with which members log in to machines, and removes revoked keys from a machine.

import { createHash } from "node:crypto";
import ssh2 from "ssh2";
import { shellScript, withDurableWrites } from "../../../util/shell-script.ts";
import { runScript } from "../script.ts";
import type { Connection } from "./ssh.ts";

export interface KeyPair {
  readonly private: string;
  readonly public: string;
}

/** Generates an Ed25519 key pair in OpenSSH's format. */
export function generateKeyPair(comment: string = ""): KeyPair {
  for (;;) {
    const pair = ssh2.utils.generateKeyPairSync("ed25519", { comment });

    // ssh2 drops a leading zero byte of the public key, which makes about one key in 256 unusable.
    if (!(ssh2.utils.parseKey(pair.private) instanceof Error)) return pair;
  }
}

/**
 * `USER KEY FINGERPRINT [KEY FINGERPRINT...]`: removes the keys from the authorized_keys of that user and of root, and ends
 * the sessions that were opened with them. Prints how many lines and sessions that were.
 */
export const dropKeysScript = withDurableWrites(shellScript("core/machine/ssh/revoked-keys.sh")).trimEnd();

const LIMIT_MS = 60_000;

/** The fingerprint of `ssh-ed25519 AAAA...`, as sshd logs it. */
export const fingerprintOf = (key: string): string => {
  const blob = Buffer.from(key.split(" ")[1] ?? "", "base64");
  return `SHA256:${createHash("sha256").update(blob).digest("base64").replace(/=+$/, "")}`;
};

/** Resolves with the number of removed lines and ended sessions. Rejects with "keys-kept" or the connection's end. */
export async function dropKeys(connection: Connection, keys: readonly string[]): Promise<number> {
  const words = keys.flatMap((key) => [key.split(" ").slice(0, 2).join(" "), fingerprintOf(key)]);
  const { stdout } = await runScript(connection, {
    shell: "sh",
    text: dropKeysScript,
    name: "drop-keys",
    args: [connection.user, ...words],
    limitMs: LIMIT_MS,
    failure: {
      code: "keys-kept",
      message: (stderr) => `cannot revoke the SSH keys of removed members: ${stderr.trim()}`,
    },
  });

  return Number(stdout);
}
