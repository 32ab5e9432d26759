// `flotillactl ssh` opens a shell or runs a command on a machine, with the system's ssh. The user may name the machine,
// or a unit that runs there; `chooseTarget` decides which is meant.

import type { Command } from "commander";
import { createClient } from "../../api/client/client.ts";
import type { MachineRef } from "../../api/contract/common.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { atLeast } from "../arguments/change-options.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { parseUnitArgument } from "../arguments/unit-args.ts";
import { aliasHint, machineSshArguments, SSH_FAILED, sshStatus } from "../connection/machine-ssh.ts";
import { forLogin } from "../connection/routes.ts";
import { startSsh } from "../connection/system-ssh.ts";
import { exitCodeOf, exitCodes, usageError } from "../exit.ts";
import { callMachine, machinesCalled } from "../machines/names.ts";
import { debug } from "../output/terminal.ts";
import { onStale, openSession } from "../session.ts";

/** The target of `ssh`, as the user gave it. */
export interface TargetArguments {
  readonly machine?: string;
  readonly unit?: string;
  /** A machine or a unit. */
  readonly either: string | undefined;
}

/**
 * Finds the machine for a target.
 * @throws FlotillaError `usage`, `machine-not-found`, `unit-not-found`, `unit-not-loaded`, `ssh-ambiguous`
 */
export function chooseTarget(
  { machine, unit, either }: TargetArguments,
  machines: readonly MachineView[],
  units: readonly UnitView[],
): MachineView {
  if ([machine, unit].filter((given) => given !== undefined).length > 1) {
    throw usageError("--machine cannot be used with --unit", "specify only one of the options");
  }

  if (machine !== undefined) return only(machine, machinesCalled(machines, machine));
  if (unit !== undefined) return homeOf(named(unit, units) ?? notFound(unit), machines);
  if (either === undefined) {
    throw usageError("one machine or unit must be given", "flotillactl ssh MACHINE|UNIT [COMMAND...]");
  }

  const byMachine = machinesCalled(machines, either);
  const byUnit = named(either, units);
  if (byUnit && byMachine.length > 0) {
    throw new FlotillaError("ssh-ambiguous", `${either} matches both a machine and a unit`, {
      hint: "use --machine or --unit to select one",
    });
  }

  if (byUnit) return homeOf(byUnit, machines);
  if (byMachine.length > 0) return only(either, byMachine);

  throw new FlotillaError("machine-not-found", `could not find matching unit or machine: ${either}`, {
    hint: "run flotillactl list-machines or flotillactl list-unit-files to see the valid names",
  });
}

const named = (given: string, units: readonly UnitView[]) =>
  units.find(({ name }) => name === parseUnitArgument(given).name);

function notFound(unit: string): never {
  throw new FlotillaError("unit-not-found", `unit does not exist: ${unit}`, {
    hint: "run flotillactl list-unit-files to see all units",
  });
}

function only(given: string, found: readonly MachineView[]): MachineView {
  const [machine, ...others] = found;
  if (machine === undefined) {
    throw new FlotillaError("machine-not-found", `machine does not exist: ${given}`, {
      hint: "specify a machine name, address, ID or ID prefix; flotillactl list-machines lists the machines",
    });
  }

  if (others.length === 0) return machine;
  throw ambiguous(`${given} matches more than one machine:`, found);
}

function homeOf(unit: UnitView, machines: readonly MachineView[]): MachineView {
  const refs = unit.isGlobal ? unit.observed.map((on) => on.machine) : [unit.machine ?? []].flat();
  const found = machines.filter(({ id }) => refs.some((ref) => ref.id === id));
  const [machine, ...others] = found;
  if (machine === undefined) {
    throw new FlotillaError("unit-not-loaded", `unit ${unit.name} is not scheduled on any machine`, {
      hint: `run flotillactl why ${unit.name} for details`,
    });
  }

  if (others.length === 0) return machine;
  throw ambiguous(`${unit.name} runs on more than one machine:`, found);
}

const ambiguous = (what: string, machines: readonly MachineRef[]) =>
  new FlotillaError("ssh-ambiguous", `${what} ${machines.map(callMachine).join(", ")}`, {
    hint: "specify one machine by its name, address or ID",
  });

interface Options extends GlobalOptions {
  readonly machine?: string;
  readonly unit?: string;
  readonly forwardAgent?: boolean;
  readonly sshPort?: number;
}

async function ssh(words: readonly string[], options: Options, command: Command): Promise<void> {
  const global = command.optsWithGlobals<Options>();
  const isNamed = options.machine !== undefined || options.unit !== undefined;
  const [either, ...rest] = isNamed ? [undefined, ...words] : words;
  const { client, connection, signal } = await openSession(command);

  // Without a leader, a member still knows the machines, but not where units run now.
  const reading = Promise.all([client.machines(), client.units()]);
  const [{ machines }, { units }] = await reading.catch(async (error: unknown) => {
    if (exitCodeOf(error) !== exitCodes.noQuorum) throw error;

    const stale = await createClient({ ...connection, onStale }).machines();
    if (machinesCalled(stale.machines, options.machine ?? either ?? "").length !== 1 || options.unit)
      throw error;
    return [stale, { units: [] }] as const;
  });

  const machine = chooseTarget({ ...options, either }, forLogin(global, machines), units);

  const args = [
    ...(options.forwardAgent ? ["-A"] : []),
    ...machineSshArguments(global, machine, options.sshPort),
    ...(rest.length > 0 ? [rest.join(" ")] : []),
  ];

  debug(`ssh ${args.join(" ")}`);
  const code = await sshStatus(startSsh(args, "inherit", signal), signal);
  if (code === SSH_FAILED) {
    throw new FlotillaError(
      "ssh-unreachable",
      `SSH to ${callMachine(machine)} failed, or the remote command exited with status ${code}`,
      {
        hint: `see the ssh message above; ${aliasHint(global, machine)}; if the host key was changed on purpose, update it with flotillactl machine add`,
      },
    );
  }

  process.exitCode = code ?? exitCodes.failed;
}

export function define(command: Command): void {
  command
    .argument("[target]", "machine (name, address, ID or ID prefix), or a unit whose machine to connect to")
    .argument("[command...]", "command to run instead of a shell")
    .option("--machine <machine>", "connect to this machine; replaces the target argument")
    .option("--unit <unit>", "connect to this unit's machine; replaces the target argument")
    .option("-A, --forward-agent", "enable SSH agent forwarding")
    .option("--ssh-port <port>", "SSH port (default: the port that the machine was added with)", atLeast(1))
    .addHelpText(
      "after",
      `
Exits with the status of the remote command. The host key is checked against
the key that the cluster has recorded, so there is no prompt. You log in with
your own SSH agent or key file. A machine can also be named without a quorum.`,
    )
    .action((target: string | undefined, words: string[], options: Options, self: Command) =>
      ssh([...(target === undefined ? [] : [target]), ...words], options, self),
    );
}
