// `flotillactl exec` runs a command in a running service, and `run` runs one with the service's user, environment and
// secrets. Both connect the user's terminal to a process on the service's machine. remote.ts starts that process, and
// reservation.ts reserves a stopped service.

import { isatty } from "node:tty";
import { type Command, InvalidArgumentError } from "commander";
import type { GlobalOptions } from "../../../cli/arguments/global-options.ts";
import { exitCodes, runExitHooks, usageError } from "../../../cli/exit.ts";
import { tell } from "../../../cli/output/terminal.ts";
import { openSession } from "../../../cli/session.ts";
import { describeError } from "../../../util/error.ts";
import { type Overrides, unitCommandLine, variablesCommandLine } from "../scripts/command.ts";
import { locateService, type Remote, startRemote } from "./remote.ts";
import { commandId, withReservation } from "./reservation.ts";

type Mode = "exec" | "run";

interface Options extends GlobalOptions, Overrides {
  readonly machine?: string;
  readonly tty?: boolean;
}

/** The status of a process that SIGPIPE has ended. */
const BROKEN_PIPE = 141;

async function runCommand(
  mode: Mode,
  given: string,
  words: readonly string[],
  command: Command,
): Promise<void> {
  const options = command.optsWithGlobals<Options>();
  if (words.length === 0 && !options.entrypoint) {
    // The default of Compose would start a second server on the data of the first.
    throw usageError(
      "no command given",
      `name the program and its arguments; flotillactl cat ${given} shows the service's own command, which is not the default`,
    );
  }

  // The entry point of a container may take options, but no program is named like one.
  if (mode === "exec" && words[0]?.startsWith("-")) {
    throw usageError(`${words[0]} is not a command`, "put the options of flotillactl before the unit's name");
  }

  const session = await openSession(command);
  const { unit, machine } = await locateService(session.client, given, options);

  // A terminal would alter redirected output.
  const hasTerminal = options.tty !== false && isatty(0) && isatty(1);

  const sendVariables = async (id: string, variables: readonly string[]): Promise<number> => {
    const remote = startRemote(options, machine, variablesCommandLine(id), "pipe", session.signal);
    remote.stdout.resume();
    remote.stderr.pipe(process.stderr, { end: false });

    // If ssh has ended early, its status says why.
    remote.child.stdin?.on("error", () => {}).end(variables.map((one) => `${one}\0`).join(""));
    return remote.status;
  };

  const run = async (id: string): Promise<number> => {
    const status = options.env?.length ? await sendVariables(id, options.env) : 0;
    if (status !== 0) return status;

    const line = unitCommandLine({ mode, unit: unit.name, id, hasTerminal, words }, options);
    const remote = startRemote(options, machine, line, hasTerminal ? "terminal" : "inherit", session.signal);
    forwardOutput(remote);
    return remote.status;
  };

  process.exitCode = await (mode === "run" ? withReservation(session, unit, run) : run(commandId()));
}

function forwardOutput({ stdout, stderr }: Remote): void {
  stdout.pipe(process.stdout, { end: false });
  stderr.pipe(process.stderr, { end: false });

  process.stdout.prependOnceListener("error", (error: NodeJS.ErrnoException) => {
    if (error.code !== "EPIPE") tell(`Error: cannot write the output: ${describeError(error)}`);
    runExitHooks();
    process.exit(error.code === "EPIPE" ? BROKEN_PIPE : exitCodes.failed);
  });
}

const matching =
  (pattern: RegExp, expected: string) =>
  (value: string): string => {
    if (pattern.test(value)) return value;
    throw new InvalidArgumentError(`Expected ${expected}.`);
  };

/** As in Compose, a name alone passes on the variable of this process, if it is set. */
function addVariable(given: string, earlier: readonly string[] = []): readonly string[] {
  matching(/^\w[\w.-]*(=|$)/, "NAME=VALUE or NAME")(given);
  if (given.includes("=")) return [...earlier, given];
  return process.env[given] === undefined ? earlier : [...earlier, `${given}=${process.env[given]}`];
}

const details = {
  exec: `In a container, this is podman exec. In another service, the command gets the
namespaces, directories, user and groups of the main process, and the unit's
environment.`,
  run: `For a container, the command runs in a new container with the same image,
volumes, networks and environment, but without its name, published ports and
health check. For another service, it runs with the unit's user, environment,
credentials, directories and sandbox.

A stopped or crashing service with data is reserved: it cannot start or move
until the command has ended and its writes are replicated.`,
};

const defineAs =
  (mode: Mode) =>
  (command: Command): void => {
    command
      .argument("<unit>", "service, instance of a template, or PROJECT-SERVICE of a Compose project")
      .argument(
        mode === "run" ? "[command...]" : "<command...>",
        `program and its arguments, which no shell interprets${mode === "run" ? "; required without --entrypoint" : ""}`,
      )
      .option("--machine <machine>", "for a global unit: the machine on which to run the command")
      .option(
        "-u, --user <user[:group]>",
        "run as this user, by name or ID",
        matching(/^\w[\w.-]*(:\w[\w.-]*)?$/, "USER or USER:GROUP"),
      )
      .option(
        "-e, --env <name[=value]>",
        "set an environment variable; a name alone passes yours on, and keeps its value off every command line; can be repeated",
        addVariable,
      )
      .option("-w, --workdir <directory>", "run in this directory", matching(/^\//, "an absolute path"))
      .option("-i, --interactive", "pass stdin to the command, as is the default")
      .option("-t, --tty", "give the command a terminal if there is one, as is the default")
      .option("--rm", "leave no container behind, as is the default")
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

    if (mode === "run") {
      command.option(
        "--entrypoint <program>",
        "replace the entry point of the container's image",
        matching(/./, "a program"),
      );
    }
  };

export const define = { exec: defineAs("exec"), run: defineAs("run") };
