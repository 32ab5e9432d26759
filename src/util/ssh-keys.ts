import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";

export const defaultKeyFiles = [".ssh/id_ed25519", ".ssh/id_ecdsa", ".ssh/id_rsa"];

/** Those of the default keys that this user has. */
export const defaultKeyPaths = (): string[] =>
  defaultKeyFiles.map((name) => join(homedir(), name)).filter(existsSync);
