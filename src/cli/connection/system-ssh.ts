// The client prefers the system's ssh, so that the user's configuration, agents and proxies apply. This file builds its
// arguments and starts it, and makes sure that it ends with the command.

import { type ChildProcess, spawn } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { FlotillaError } from "../../util/error.ts";
import { makeSocketDirectory } from "../../util/socket-directory.ts";
import { defaultKeyPaths } from "../../util/ssh-keys.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { onExit, usageError } from "../exit.ts";

/** The destination of SSH, as given: `[user@]host[:port]`. */
export interface Destination {
  readonly host: string;
  readonly port: number | undefined;
  readonly user: string | undefined;
}

/** @throws FlotillaError `usage` */
export function parseDestination(text: string): Destination {
  const match =
    /^(?:ssh:\/\/)?(?:([^@\s]+)@)?(?:\[([^\]\s]+)\]|([^:@\s-][^:@\s]*)|([0-9a-f:]*:[0-9a-f:.]+))(?::(\d+))?$/i.exec(
      text.trim(),
    );

  const host = match?.[2] ?? match?.[3] ?? match?.[4];
  const port = match?.[5] === undefined ? undefined : Number(match[5]);
  if (host !== undefined && (port === undefined || (port > 0 && port < 65536))) {
    return { host, port, user: match?.[1] };
  }

  throw usageError(
    `invalid SSH destination ${JSON.stringify(text)}`,
    "use [USER@]HOST[:PORT]; to add a port to an IPv6 address, use brackets: [2001:db8::1]:22",
  );
}

/** Options of ssh_config(5) that apply unless the configuration of this user or this host sets them. */
export type Defaults = Readonly<Record<string, string>>;

/** A NAT may forget a connection after 30 s of silence. A session still outlasts an interruption of five minutes. */
const keepAlive: Defaults = { ServerAliveInterval: "15", ServerAliveCountMax: "20" };

/** Makes a temporary directory, and removes it at the end of the command. */
export function ownDirectory(): string {
  const directory = makeSocketDirectory();
  onExit(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Earlier versions of flotillactl saved hosts in the last of these. */
export const defaultKnownHostsFiles = (): string[] =>
  [".ssh/known_hosts", ".ssh/known_hosts2", ".flotillactl/known_hosts"].map((path) => join(homedir(), path));

/**
 * The arguments of ssh, without the remote command. Our own options win over ssh's configuration, and that wins over `defaults`.
 */
export function sshArguments(
  options: GlobalOptions,
  { host, port, user }: Destination,
  defaults: Defaults,
  directory: string,
): string[] {
  const { sshUsername, sshIdentityFile, knownHostsFile, strictHostKeyChecking, sshTimeout } = options;
  const home = homedir();
  const files = defaultKnownHostsFiles();
  const config = join(directory, "config");

  const lines = Object.entries({
    UserKnownHostsFile: files.map(inConfig).join(" "),
    ...keepAlive,
    ...defaults,
  });

  // A named key turns off ssh's default keys, which a jump host may need.
  if (sshIdentityFile) for (const path of defaultKeyPaths()) lines.push(["IdentityFile", inConfig(path)]);
  writeFileSync(
    config,
    [
      `Include ${inConfig(join(home, ".ssh", "config"))}`,
      "Match all",
      "Include /etc/ssh/ssh_config",
      "Match all",
      ...lines.map(([key, value]) => `  ${key} ${value}`),
      "",
    ].join("\n"),
    { mode: 0o600 },
  );

  const given: [string, string | undefined][] = [
    ["User", user ?? sshUsername],
    ["Port", port === undefined ? undefined : String(port)],
    ["ConnectTimeout", String(Math.ceil(sshTimeout))],
    ["IdentityFile", sshIdentityFile && inConfig(sshIdentityFile)],
    ["StrictHostKeyChecking", strictHostKeyChecking ? undefined : "no"],
    [
      "UserKnownHostsFile",
      // ssh adds unknown hosts to the first file.
      knownHostsFile !== undefined || !strictHostKeyChecking
        ? [knownHostsFile?.replace(/^~(?=\/)/, home) ?? "/dev/null", ...files].map(inConfig).join(" ")
        : undefined,
    ],
  ];

  return ["-F", config, ...given.flatMap(([key, value]) => (value ? ["-o", `${key}=${value}`] : [])), host];
}

/** A word in ssh_config(5). */
const inConfig = (word: string): string => (/[\s"]/.test(word) ? `"${word.replaceAll('"', '\\"')}"` : word);

/** Starts ssh. It ends with the command. */
export function startSsh(
  args: readonly string[],
  stdio: "inherit" | readonly ("pipe" | "ignore" | "inherit")[],
  signal: AbortSignal,
): ChildProcess {
  const child = spawn("ssh", args, { stdio: stdio === "inherit" ? stdio : [...stdio] });

  // An idle ssh that misses the signal would keep this process alive forever, so it is repeated.
  const stop = (): void => {
    if (child.kill("SIGTERM")) setTimeout(stop, 1_000).unref();
  };

  signal.addEventListener("abort", stop);
  onExit(stop);

  // SIGHUP skips the exit hooks, and an orphaned ssh would keep its remote command running.
  const hangUp = (): void => {
    stop();
    process.kill(process.pid, "SIGHUP");
  };

  process.setMaxListeners(0).once("SIGHUP", hangUp);
  child.once("close", () => {
    signal.removeEventListener("abort", stop);
    process.off("SIGHUP", hangUp);
  });

  return child;
}

/** The error for an ssh that cannot be started. */
export const notStarted = (cause: unknown): FlotillaError =>
  new FlotillaError("ssh-missing", "cannot run ssh", {
    hint: "install the OpenSSH client: apt install openssh-client, dnf install openssh-clients",
    cause,
  });
