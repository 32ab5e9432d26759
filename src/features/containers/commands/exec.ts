import type { ChildProcess } from "node:child_process";
import { randomBytes } from "node:crypto";
import { isatty } from "node:tty";
import type { Command } from "commander";
import type { MachineView } from "../../../api/contract/machine.ts";
import type { UnitView } from "../../../api/contract/unit.ts";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { machineSshArguments, SSH_FAILED, sshStatus } from "../../../cli/connection/machine-ssh.ts";
import { startSsh } from "../../../cli/connection/system-ssh.ts";
import { exitCodes, runExitHooks, usageError } from "../../../cli/exit.ts";
import { callMachine, findMachine } from "../../../cli/machines/names.ts";
import { debug, tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { selectUnit } from "../../../cli/units/selection.ts";
import { type LoginOutput, loginCommand, skipLoginOutput } from "../../../core/machine/ssh/shell.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { SILENCE_S, type UnitCommand, unitCommandLine } from "../scripts/command.ts";

/** The machine on which a command for this unit runs. @throws FlotillaError `usage`, `unit-not-loaded`, `machine-not-found` */
export function machineFor(unit: UnitView, machines: readonly MachineView[], given?: string): MachineView {
  const { name } = unit;
  if (!name.endsWith(".service"))
    throw usageError(`${name} is not a service`, "specify a service or container");
  if (unit.isTemplate)
    throw usageError(
      `${name} is a template`,
      `specify one instance; flotillactl list-units '${name.replace("@.service", "@*")}' lists them`,
    );
  const ids = unit.isGlobal ? unit.observed.map(({ machine }) => machine.id) : [unit.machine?.id];
  const homes = machines.filter(({ id }) => ids.includes(id));
  const wanted = given === undefined ? undefined : findMachine(machines, given);
  const [machine, ...others] = homes.filter(({ id }) => id === (wanted?.id ?? id));
  if (machine === undefined)
    throw new FlotillaError(
      "unit-not-loaded",
      `unit ${name} is not scheduled on ${wanted ? callMachine(wanted) : "any machine"}`,
      { hint: `run flotillactl why ${name} for details` },
    );
  if (others.length === 0) return machine;
  throw usageError(
    `${name} runs on more than one machine: ${homes.map(callMachine).join(", ")}`,
    "select one with --machine, before the unit's name",
  );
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

/** The status of a process that SIGPIPE has ended. */
const BROKEN_PIPE = 141;

async function runCommand(
  mode: UnitCommand["mode"],
  given: string,
  words: readonly string[],
  command: Command,
): Promise<void> {
  const options = command.optsWithGlobals<
    GlobalOptions & { readonly machine?: string; readonly tty: boolean }
  >();
  // The entry point of a container may take options, but no program is named like one.
  if (mode === "exec" && words[0]?.startsWith("-"))
    throw usageError(`${words[0]} is not a command`, "put the options of flotillactl before the unit's name");
  const { client, signal } = await openSession(command);
  const [unit, { machines }] = await Promise.all([selectUnit(client, given), client.machines()]);
  const machine = machineFor(unit, machines, options.machine);
  // A terminal would alter redirected output.
  const hasTerminal = options.tty && isatty(0) && isatty(1);
  const args = [hasTerminal ? "-tt" : "-T", ...sshSettings, ...machineSshArguments(options, machine)];
  debug(`ssh ${args.join(" ")}`);
  const id = randomBytes(6).toString("hex");
  const line = loginCommand(unitCommandLine({ mode, unit: unit.name, id, hasTerminal, words }));
  const child = startSsh([...args, line], ["inherit", "pipe", "pipe"], signal);
  const login = forwardOutput(child, hasTerminal);
  const code = await sshStatus(child, signal);
  if (!login.hasStarted())
    throw new FlotillaError(
      "ssh-unreachable",
      `SSH to ${callMachine(machine)} failed: ${login.text() || `exit status ${code ?? SSH_FAILED}`}`,
      { hint: `this command needs a login as root or with sudo; try flotillactl ssh ${machine.address}` },
    );
  process.exitCode = code ?? exitCodes.failed;
}

/** Passes on the output of the command, without that of the login shell. */
function forwardOutput({ stdout, stderr }: ChildProcess, hasTerminal: boolean): LoginOutput {
  if (!stdout || !stderr) throw new Error("ssh was started without pipes");
  // On a terminal both streams of the machine arrive on stdout.
  const login = skipLoginOutput(stdout, hasTerminal ? stdout : stderr);
  stdout.pipe(process.stdout, { end: false });
  stderr.pipe(process.stderr, { end: false });
  process.stdout.prependOnceListener("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") tell(`Error: cannot write the output: ${describeError(error)}`);
    runExitHooks();
    process.exit(error.code === "EPIPE" ? BROKEN_PIPE : exitCodes.failed);
  });
  return login;
}

const details = {
  exec: `In a container, this is podman exec. In another service, the command gets the
namespaces, directories, user and groups of the main process, and the unit's
environment.`,
  run: `For a container, the command runs in a new container with the same image,
volumes, networks and environment, but without its name, published ports and
health check. For another service, it runs with the unit's user, environment,
credentials, directories and sandbox. The unit need not be running, but an
exclusive unit must not be stopped.`,
};

const defineAs =
  (mode: UnitCommand["mode"]) =>
  (command: Command): void => {
    command
      .argument("<unit>", "service, instance of a template, or PROJECT-SERVICE of a Compose project")
      .argument("<command...>", "program and its arguments, which no shell interprets")
      .option("--machine <machine>", "for a global unit: the machine on which to run the command")
      .option("-T, --no-tty", "do not give the command a terminal")
      .addHelpText(
        "after",
        `
${details[mode]}

Exits with the status of the command, which gets a terminal if stdin and stdout
are terminals. It is killed when the unit stops. You log in as for flotillactl
ssh, and need root or sudo on the machine.`,
      )
      .action((unit: string, words: string[], _: unknown, self: Command) =>
        runCommand(mode, unit, words, self),
      );
  };

export const define = { exec: defineAs("exec"), run: defineAs("run") };
