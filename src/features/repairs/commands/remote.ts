// Commands such as `flotillactl run` and `cp` work on a service's machine over SSH. This file finds that machine, and
// starts a command there.

import type { ChildProcess } from "node:child_process";
import type { Readable } from "node:stream";
import type { Client } from "../../../api/client/client.ts";
import type { MachineView } from "../../../api/contract/machine.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import {
  loginHint,
  machineSshArguments,
  SSH_FAILED,
  sshStatus,
} from "../../../cli/connection/machine-ssh.ts";
import { forLogin } from "../../../cli/connection/routes.ts";
import { startSsh } from "../../../cli/connection/system-ssh.ts";
import { exitCodes, usageError } from "../../../cli/exit.ts";
import { callMachine, findMachine } from "../../../cli/machines/names.ts";
import { debug } from "../../../cli/output/terminal.ts";
import { selectService } from "../../../cli/units/selection.ts";
import { loginCommand, skipLoginOutput } from "../../../core/machine/ssh/shell.ts";
import { FlotillaError } from "../../../util/error.ts";
import { SILENCE_S } from "../scripts/command.ts";

/** The machine on which a command for this unit runs. @throws FlotillaError `usage`, `unit-not-loaded`, `machine-not-found` */
export function machineFor(unit: UnitView, machines: readonly MachineView[], given?: string): MachineView {
  const { name } = unit;
  if (!name.endsWith(".service")) {
    throw usageError(`${name} is not a service`, "specify a service or container");
  }

  if (unit.isTemplate) {
    throw usageError(
      `${name} is a template`,
      `specify one instance; flotillactl list-units '${name.replace("@.service", "@*")}' lists them`,
    );
  }

  const ids = unit.isGlobal ? unit.observed.map(({ machine }) => machine.id) : [unit.machine?.id];
  const homes = machines.filter(({ id }) => ids.includes(id));
  const wanted = given === undefined ? undefined : findMachine(machines, given);
  const [machine, ...others] = homes.filter(({ id }) => id === (wanted?.id ?? id));
  if (machine === undefined) {
    throw new FlotillaError(
      "unit-not-loaded",
      `unit ${name} is not scheduled on ${wanted ? callMachine(wanted) : "any machine"}`,
      { hint: `run flotillactl why ${name} for details` },
    );
  }

  if (others.length === 0) return machine;

  throw usageError(
    `${name} runs on more than one machine: ${homes.map(callMachine).join(", ")}`,
    "select one with --machine, before the unit's name",
  );
}

export async function locateService(
  client: Client,
  given: string,
  options: GlobalOptions & { readonly machine?: string },
): Promise<{ unit: UnitView; machine: MachineView }> {
  const [unit, { machines }] = await Promise.all([selectService(client, given), client.machines()]);
  return { unit, machine: machineFor(unit, forLogin(options, machines), options.machine) };
}

const KEEPALIVE_S = 5;

/** The machine ends the command when the connection closes or falls silent, so it must not be shared with other sessions. */
const sshSettings = [
  "ControlPath=none",
  `ServerAliveInterval=${KEEPALIVE_S}`,
  `ServerAliveCountMax=${SILENCE_S / KEEPALIVE_S}`,
  "EscapeChar=none",
  "LogLevel=ERROR",
].flatMap((setting) => ["-o", setting]);

/** A command on a machine. Its streams lack the output of the login shell. */
export interface Remote {
  readonly child: ChildProcess;
  readonly stdout: Readable;
  readonly stderr: Readable;
  /** Rejects with `ssh-unreachable` or `interrupted`. */
  readonly status: Promise<number>;
}

export function startRemote(
  options: GlobalOptions,
  machine: MachineView,
  words: readonly string[],
  input: "terminal" | "inherit" | "pipe",
  signal: AbortSignal,
): Remote {
  const hasTerminal = input === "terminal";
  const args = [hasTerminal ? "-tt" : "-T", ...sshSettings, ...machineSshArguments(options, machine)];
  debug(`ssh ${args.join(" ")}`);

  const child = startSsh(
    [...args, loginCommand(words)],
    [hasTerminal ? "inherit" : input, "pipe", "pipe"],
    signal,
  );

  const { stdout, stderr } = child;
  if (!stdout || !stderr) throw new Error("ssh was started without pipes");

  // On a terminal both streams of the machine arrive on stdout.
  const login = skipLoginOutput(stdout, hasTerminal ? stdout : stderr);
  const status = sshStatus(child, signal).then((code) => {
    if (login.hasStarted()) return code ?? exitCodes.failed;

    throw new FlotillaError(
      "ssh-unreachable",
      `SSH to ${callMachine(machine)} failed: ${login.text() || `exit status ${code ?? SSH_FAILED}`}`,
      { hint: loginHint(options, machine, code) },
    );
  });

  return { child, stdout, stderr, status };
}
