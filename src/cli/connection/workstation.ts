// Looks for a machine from this host, on every route that the operator may have to it: its address in the cluster, its public
// address, and its alias in ssh's configuration, each through the jump host if there is one. The search ends at the host key,
// so it needs no credentials for the machine and changes nothing there.

import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { isIP } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import type { Dial } from "../../api/client/sender.ts";
import type { Sighting, SoughtMachine } from "../../core/absence/workstation.ts";
import { expectHostKey } from "../../core/machine/probes/probe.ts";
import { hostKeyPreference } from "../../core/machine/ssh/ssh.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError, hasCode } from "../../util/error.ts";
import { isPublicAddress } from "../../util/networks.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { publicAddressOf } from "./routes.ts";
import { ownDirectory, sshArguments } from "./system-ssh.ts";

interface Route {
  readonly address: string;
  /** The name under which ssh's configuration knows the machine. */
  readonly alias: string;
}

type PinnedMachine = SoughtMachine & { readonly hostKey: string };

const KEY_ALIAS = "sought";

/** The share of --ssh-timeout after which an unanswered SYN counts as silence. By default, TCP has sent three by then. */
const SYN_SHARE = 0.35;

/** Keeps the timeouts within the range of Node's timers. */
const LIMIT_MS_MAX = 86_400_000;
const ANOTHER_KEY = "a host with another host key answers";

/** The errors that mean that nothing has answered. With "Network is unreachable", nothing was asked. */
const SILENCE = /timed out|No route to host|Host is down|EHOSTUNREACH|ETIMEDOUT/i;

/**
 * `dial` uses the command's open login to the jump host in `options.tunnel`, because a new one may need a password.
 * `isOutside` says that this host is not known to reach the cluster's own network.
 */
export async function lookForMachine(
  options: GlobalOptions,
  machine: SoughtMachine,
  signal: AbortSignal,
  dial?: Dial,
  isOutside = false,
): Promise<Sighting[]> {
  const { address, hostKey } = machine;
  if (hostKey === undefined) {
    return [{ kind: "unclear", at: address, reason: "the cluster does not report its host key" }];
  }

  const outer = publicAddressOf(options, machine) ?? address;
  const routes: Route[] = [{ address: outer, alias: options.sshHosts?.[address] ?? outer }];
  if (outer !== address) {
    routes.push({ address, alias: address });
  }

  const pinned = { ...machine, hostKey };
  const [sighting, inner] = await Promise.all(
    routes.map((route) =>
      dial
        ? tryBuiltInClient(options, pinned, route.address, signal, dial)
        : tryRoute(options, pinned, route, signal),
    ),
  );

  signal.throwIfAborted();

  // Most hosts have no route to the inner address, so only an answer counts there.
  if (sighting?.kind !== "machine" && inner?.kind === "machine") {
    return [inner];
  }

  // A default route accepts any private address, and its silence looks like that of a dead machine.
  if (!sighting && isOutside && outer === address && isIP(address) > 0 && !isPublicAddress(address)) {
    const reason = "this host may have no route there, and the cluster knows no public address";
    return [{ kind: "unclear", at: address, reason }];
  }

  return sighting ? [sighting] : [];
}

/** As in bootstrap's logins, the built-in client stands in where ssh is missing or rejects its configuration. */
async function tryRoute(
  options: GlobalOptions,
  machine: PinnedMachine,
  route: Route,
  signal: AbortSignal,
): Promise<Sighting | undefined> {
  const at = route.alias;
  const lines = await runSsh(options, machine, route, signal);
  const has = (pattern: RegExp): boolean => lines.some((line) => pattern.test(line));

  if (lines.some(isMatchingKey)) {
    return { kind: "machine", at };
  }

  if (has(new RegExp(`Host key for ${KEY_ALIAS} has changed|no matching host key type`))) {
    return { kind: "unclear", at, reason: ANOTHER_KEY };
  }

  if (!has(/^debug1: (Connecting to|Executing proxy command)/)) {
    return tryBuiltInClient(options, machine, route.address, signal);
  }

  const messages = lines.filter((line) => !/^(debug\d:|OpenSSH_)/.test(line));

  // Behind a proxy, a timeout may be that of the proxy's own login. Only its report about the machine counts.
  const isSilent = has(/^debug1: Executing proxy command/)
    ? messages.some((line) => line.includes("open failed") && SILENCE.test(line))
    : !has(/^debug1: Connection established/) && messages.some((line) => SILENCE.test(line));
  if (isSilent) {
    return undefined;
  }

  return { kind: "unclear", at, reason: messages[0] ?? "ssh has not finished in time" };
}

const isMatchingKey = (line: string): boolean => line.includes(`Host '${KEY_ALIAS}' is known and matches`);

/** Returns the log of an ssh that offers no credentials. It is empty if ssh is not installed. */
function runSsh(
  options: GlobalOptions,
  { user, port, hostKey }: PinnedMachine,
  { address, alias }: Route,
  signal: AbortSignal,
): Promise<string[]> {
  const directory = ownDirectory();
  const knownHosts = join(directory, "known_hosts");
  writeFileSync(knownHosts, `${KEY_ALIAS} ${hostKey}\n`);

  const settings = {
    BatchMode: "yes",
    CheckHostIP: "no",
    // A shared connection may have outlived the machine, and shows no host key.
    ControlPath: "none",
    GlobalKnownHostsFile: "/dev/null",
    HostKeyAlgorithms: hostKeyPreference(hostKey).join(","),
    HostKeyAlias: KEY_ALIAS,
    PreferredAuthentications: "none",
    StrictHostKeyChecking: "yes",
    UserKnownHostsFile: `"${knownHosts}"`,
    ...(alias !== address && { HostName: address.replaceAll("%", "%%") }),
  };

  const args = [
    "-vN",
    ...Object.entries(settings).flatMap(([name, value]) => ["-o", `${name}=${value}`]),
    ...sshArguments(options, { host: alias, port, user }, {}, directory),
  ];

  const limitMs = Math.min(Math.ceil(options.sshTimeout) * 1000, LIMIT_MS_MAX);
  return new Promise((resolve) => {
    const lines: string[] = [];

    // ConnectTimeout ends with the server's first line.
    const timeout = 3 * limitMs;
    const ssh = spawn("ssh", args, { stdio: ["ignore", "ignore", "pipe"], signal, timeout });
    let synTimer: NodeJS.Timeout | undefined;

    const finish = (): void => {
      clearTimeout(synTimer);
      ssh.kill();
      ssh.stderr.destroy();
      resolve(lines);
    };

    const giveUp = (): void => {
      lines.push("Connection timed out");
      finish();
    };

    createInterface({ input: ssh.stderr }).on("line", (line) => {
      lines.push(line);
      if (isMatchingKey(line)) {
        finish();
      } else if (line.startsWith("debug1: Connection established")) {
        clearTimeout(synTimer);
      } else if (line.startsWith("debug1: Connecting to") && isIP(address) > 0) {
        synTimer = setTimeout(giveUp, limitMs * SYN_SHARE);
      }
    });

    ssh.once("error", finish);
    ssh.once("close", finish);

    // A proxy that outlives ssh keeps the pipe open.
    ssh.once("exit", () => setTimeout(finish, 1_000).unref());
  });
}

async function tryBuiltInClient(
  { sshTimeout, tunnel }: GlobalOptions,
  machine: PinnedMachine,
  at: string,
  signal: AbortSignal,
  dial?: Dial,
): Promise<Sighting | undefined> {
  const target = { address: at, port: machine.port, user: machine.user, hostKey: machine.hostKey };
  const stream = await dial?.({ kind: "http", host: at, port: machine.port });

  try {
    await expectHostKey({ target, stream, clock: systemClock, limitMs: sshTimeout * 1000, signal });
    return { kind: "machine", at, jumpHost: dial && tunnel };
  } catch (error) {
    const reason = hasCode(error, "host-key-changed") ? ANOTHER_KEY : describeError(error);
    const isSilent = hasCode(error, "machine-silent") || SILENCE.test(reason);
    return isSilent ? undefined : { kind: "unclear", at, reason };
  } finally {
    stream?.destroy();
  }
}
