// Commands such as `flotillactl ssh` and `exec` log in to a machine with the system's ssh. This file builds its
// arguments, with the host key that the cluster knows and any jump host.

import type { ChildProcess } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { MachineView } from "../../api/contract/machine.ts";
import { parseHostKey } from "../../core/machine/ssh/host-key.ts";
import { commandLine } from "../../core/machine/ssh/shell.ts";
import { FlotillaError } from "../../util/error.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { hostKeyLookup, readRevocations, refuseRevoked } from "./revoked-host-keys.ts";
import { publicAddressOf } from "./routes.ts";
import { readConfiguration } from "./ssh-config.ts";
import {
  type Defaults,
  type Destination,
  notStarted,
  ownDirectory,
  parseDestination,
  sshArguments,
} from "./system-ssh.ts";

/** The exit status of ssh for its own errors. A remote command may also end with it. */
export const SSH_FAILED = 255;

const hostOf = (options: GlobalOptions, machine: MachineView): string =>
  publicAddressOf(options, machine) ?? machine.address;

/** Bootstrap may have logged in through an alias, which the cluster does not know. */
export const aliasHint = (options: GlobalOptions, machine: MachineView): string =>
  `if ~/.ssh/config has an alias for the machine, add ${hostOf(options, machine)} to its Host line`;

/** The hint for a command that needs root and did not start. */
export function loginHint(options: GlobalOptions, machine: MachineView, status: number | null): string {
  const need =
    status === SSH_FAILED
      ? `your own SSH key, also on a member, and --ssh-identity-file names one; ${aliasHint(options, machine)}`
      : "a login as root or with sudo";

  return `this command needs ${need}; try flotillactl ssh ${machine.address}`;
}

const defaultsOf = ({ user, port }: MachineView): Defaults => ({ User: user, Port: String(port) });

/** The arguments of ssh for a machine of the cluster, without the remote command. */
export function machineSshArguments(options: GlobalOptions, machine: MachineView, port?: number): string[] {
  const directory = ownDirectory();
  const to = { host: hostOf(options, machine), port, user: undefined };

  return [
    ...jumpOver(options),
    ...pinned(options, machine, to, directory),
    ...sshArguments(options, to, defaultsOf(machine), directory),
  ];
}

/** The exit status of ssh; null if a signal ended it. @throws FlotillaError `ssh-missing`, `interrupted` */
export async function sshStatus(child: ChildProcess, signal: AbortSignal): Promise<number | null> {
  const [code] = await once(child, "close").catch((error: unknown) => {
    throw notStarted(error);
  });
  if (signal.aborted) throw new FlotillaError("interrupted", "interrupted");

  return code;
}

/** Pins the host key that the cluster knows. So ssh asks no question, and no other machine can answer in its place. */
function pinned(options: GlobalOptions, machine: MachineView, to: Destination, directory: string): string[] {
  const { id, address, name, hostKey } = machine;

  // These options would hide the configured files.
  const { knownHostsFile: _, ...plain } = { ...options, strictHostKeyChecking: true };
  const configurationOf = (host: string): string =>
    readConfiguration(sshArguments(plain, { ...to, host }, defaultsOf(machine), directory));

  const configuration = configurationOf(to.host);
  const alias = options.sshHosts?.[address];
  const revocations = readRevocations(options, configuration + (alias ? configurationOf(alias) : ""));
  const refusal = refuseRevoked(revocations, parseHostKey(hostKey));
  if (refusal) {
    const { message, hint, cause } = refusal;
    throw new FlotillaError("ssh-unreachable", message, { at: name ?? address, hint, cause });
  }

  const file = join(directory, "known_hosts");
  writeFileSync(file, `* ${hostKey}\n`);

  const settings = {
    ...hostKeyLookup(configuration, id, directory),
    UserKnownHostsFile: file,
    GlobalKnownHostsFile: "/dev/null",
    StrictHostKeyChecking: "yes",
    NoHostAuthenticationForLocalhost: "no",
  };
  return Object.entries(settings).flatMap(([key, value]) => ["-o", `${key}=${value}`]);
}

/** Goes through the host of --tunnel, with the same SSH options. */
function jumpOver(options: GlobalOptions): string[] {
  if (options.tunnel === undefined) return [];
  const args = sshArguments(options, parseDestination(options.tunnel), {}, ownDirectory());
  return ["-o", `ProxyCommand=${commandLine(["ssh", "-W", "[%h]:%p", ...args])}`];
}
