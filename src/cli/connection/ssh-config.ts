// A user may name a machine by an alias from ~/.ssh/config. This file asks `ssh -G` what that stands for, such as the
// address, the user and the key.

import { spawnSync } from "node:child_process";
import { existsSync } from "node:fs";
import { homedir } from "node:os";
import { valuesOfKey } from "../../util/key-lines.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { usageError } from "../exit.ts";
import { type Destination, notStarted, ownDirectory, sshArguments } from "./system-ssh.ts";

export interface ConfiguredLogin extends Destination {
  readonly jump?: string | undefined;
  /** The name that was given, if the configuration maps it to another. */
  readonly alias?: string | undefined;
  readonly proxyCommand?: string | undefined;
  /** The first private key that the configuration names and that exists. */
  readonly keyFile?: string | undefined;
}

/**
 * Completes a destination from ssh's configuration, with root as the default user.
 * @throws FlotillaError `usage`, `ssh-missing`
 */
export function configuredLogin(destination: Destination, options: GlobalOptions): ConfiguredLogin {
  // Any IdentityFile keeps ssh from listing its default keys.
  const args = sshArguments(options, destination, { User: "root", IdentityFile: "none" }, ownDirectory());
  const { error, status, stdout, stderr } = spawnSync("ssh", ["-G", "-T", ...args], { encoding: "utf8" });

  // A direct login needs no ssh.
  if (error && "code" in error && error.code === "ENOENT") return destination;
  if (error) throw notStarted(error);
  if (status !== 0) {
    throw usageError(
      `ssh cannot use ${destination.host}: ${stderr.trim()}`,
      "correct the name, or ~/.ssh/config",
    );
  }

  const values = (key: string): string[] => valuesOfKey(stdout, key);
  const [[host = destination.host], [user], [port]] = [values("hostname"), values("user"), values("port")];
  const [proxyCommand] = values("proxycommand");

  // ssh -G leaves these tokens as they are.
  const tokens: Readonly<Record<string, string | undefined>> = {
    "%": "%",
    d: homedir(),
    h: host,
    n: destination.host,
    p: port,
    r: user,
  };

  const expand = (text: string): string =>
    text
      .replace(/^~(?=\/)/, "%d")
      .replace(/%(.)|\$\{(\w+)\}/g, (all, token, name) => (token ? tokens[token] : process.env[name]) ?? all);

  return {
    host,
    user,
    port: Number(port),
    ...(host !== destination.host && { alias: destination.host }),
    ...(proxyCommand && { proxyCommand }),
    jump: values("proxyjump").map(expand)[0],
    keyFile: values("identityfile")
      .map(expand)
      // A public key only selects a key of the agent.
      .find((path) => path !== "none" && !path.endsWith(".pub") && existsSync(path)),
  };
}

export function readConfiguration(args: readonly string[]): string {
  const { error, stdout } = spawnSync("ssh", ["-G", ...args], { encoding: "utf8" });
  if (error) throw notStarted(error);
  return stdout;
}

/** Overrides HostName only if it differs, because `Match host` then no longer sees the alias. */
export function directTo(address: string, args: string[]): { destination: string[]; configuration: string } {
  const configuration = readConfiguration(args);
  if (configuration.includes(`\nhostname ${address}\n`)) return { destination: args, configuration };

  const destination = ["-o", `HostName=${address.replaceAll("%", "%%")}`, ...args];
  return { destination, configuration: readConfiguration(destination) };
}
