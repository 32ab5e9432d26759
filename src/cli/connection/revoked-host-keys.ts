// The host keys that the operator has revoked, with `@revoked` in a known_hosts file or with RevokedHostKeys in ssh's configuration.
// Our logins pin a key in a file of their own or use ssh2, so they would otherwise not see these revocations.

import { spawnSync } from "node:child_process";
import { accessSync, constants, existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import type { HostKey } from "../../core/machine/ssh/host-key.ts";
import { FlotillaError } from "../../util/error.ts";
import { valuesOfKey } from "../../util/key-lines.ts";
import { shellScript } from "../../util/shell-script.ts";
import { readNamed } from "../../util/text-file.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { defaultKnownHostsFiles, ownDirectory } from "./system-ssh.ts";

export interface Revocations {
  /** The file that marks each key as `@revoked`. */
  readonly markedKeys: ReadonlyMap<string, string>;
  /** The files of RevokedHostKeys. OpenSSH allows several since 10.3. */
  readonly listFiles: readonly string[];
}

const expandHome = (path: string): string => path.replace(/^~(?=\/)/, homedir());

const readAnyText = (path: string): string => readFileSync(path, "latin1");

/** ssh -G does not quote a path that contains a space, so words are joined where that names a file. */
export function configuredFiles(configuration: string, keyword: string): string[] {
  const words = valuesOfKey(configuration, keyword).flatMap((paths) => paths.split(" "));
  const pathOf = (count: number): string => expandHome(words.slice(0, count).join(" "));
  const files: string[] = [];

  while (words.length > 0) {
    const count = words.findLastIndex((_, index) => existsSync(pathOf(index + 1))) + 1 || 1;
    files.push(pathOf(count));
    words.splice(0, count);
  }

  return files.filter((file) => file !== "none");
}

/**
 * `configuration` is the output of `ssh -G`. A revoked key is not trusted under any name, so the lines' host patterns are ignored.
 * @throws FlotillaError `file-unreadable`
 */
export function readRevocations({ knownHostsFile }: GlobalOptions, configuration: string): Revocations {
  const files = [
    ...defaultKnownHostsFiles(),
    "/etc/ssh/ssh_known_hosts",
    ...(knownHostsFile === undefined ? [] : [knownHostsFile]),
    ...configuredFiles(configuration, "userknownhostsfile"),
    ...configuredFiles(configuration, "globalknownhostsfile"),
  ];

  const markedKeys = new Map<string, string>();
  for (const file of [...new Set(files.map(expandHome))].filter(isReadable)) {
    for (const [, type, data] of readAnyText(file).matchAll(/^\s*@revoked\s+\S+\s+(\S+)\s+(\S+)/gm)) {
      markedKeys.set(`${type} ${data}`, file);
    }
  }

  return { markedKeys, listFiles: configuredFiles(configuration, "revokedhostkeys") };
}

/** Like ssh, we pass over a known_hosts file that is missing or closed to this user. */
function isReadable(path: string): boolean {
  try {
    accessSync(path, constants.R_OK);
    return !statSync(path).isDirectory();
  } catch {
    return false;
  }
}

/** The lines that make ssh refuse the marked keys, for a known_hosts file of our own. */
export const revocationLines = ({ markedKeys }: Revocations): string =>
  [...markedKeys.keys()].map((key) => `@revoked * ${key}\n`).join("");

/** The settings with which ssh asks the user's KnownHostsCommand for revocations. It needs the host's real name, and so no alias. */
export function hostKeyLookup(
  configuration: string,
  alias: string,
  directory: string,
): Record<string, string> {
  const [command = "none"] = valuesOfKey(configuration, "knownhostscommand");
  if (command === "none") {
    return { HostKeyAlias: alias };
  }

  const filter = join(directory, "only-revoked.sh");
  writeFileSync(filter, shellScript("cli/connection/only-revoked.sh"));
  return { KnownHostsCommand: `/bin/sh "${filter}" ${command}` };
}

/** The file has either public keys as text, or a key revocation list, which only ssh-keygen can read. */
function isListed(file: string, { line }: HostKey): boolean {
  const text = readNamed(file, readAnyText);
  if (!text.startsWith("SSHKRL\n")) {
    return text.split("\n").some((entry) => entry.trim().split(/\s+/, 2).join(" ") === line);
  }

  const keyFile = join(ownDirectory(), "host.pub");
  writeFileSync(keyFile, `${line}\n`);

  const { status, stdout, stderr, error } = spawnSync("ssh-keygen", ["-Q", "-f", file, keyFile], {
    encoding: "utf8",
  });
  if (error || (status !== 0 && !stdout.includes("REVOKED"))) {
    throw new FlotillaError("file-unreadable", `cannot read ${file}: ${error?.message ?? stderr.trim()}`);
  }

  return status !== 0;
}

/** The error for a revoked key. As in ssh, a list that cannot be read refuses every key. */
export function refuseRevoked(
  { markedKeys, listFiles }: Revocations,
  key: HostKey,
): FlotillaError | undefined {
  try {
    const file = markedKeys.get(key.line) ?? listFiles.find((list) => isListed(list, key));
    if (file === undefined) {
      return undefined;
    }

    return new FlotillaError("host-key-refused", `host key ${key.fingerprint} is revoked in ${file}`, {
      hint: revokedHint,
    });
  } catch (cause) {
    return new FlotillaError("host-key-refused", "cannot check whether the host key is revoked", {
      hint: "correct RevokedHostKeys in ssh's configuration",
      cause,
    });
  }
}

export const revokedHint =
  "give the machine a new host key; if it has one already, another host may be impersonating it";
