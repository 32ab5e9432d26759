import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Command } from "commander";
import type { MachineView } from "../../api/contract/contract.ts";
import { FlotillaError } from "../../error.ts";
import { commandLine } from "../../machine/ssh/shell.ts";
import { atLeast } from "../arguments/change-options.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { chooseTarget } from "../connection/ssh-target.ts";
import {
  notStarted,
  ownDirectory,
  parseDestination,
  sshArguments,
  startSsh,
} from "../connection/system-ssh.ts";
import { exitCodes } from "../exit.ts";
import { callMachine } from "../output/machine-name.ts";
import { debug } from "../output/terminal.ts";
import { openSession } from "../session.ts";

interface Options extends GlobalOptions {
  readonly machine?: string;
  readonly unit?: string;
  readonly forwardAgent?: boolean;
  readonly sshPort?: number;
}

/** The exit status of ssh for its own errors. A remote command may also end with it. */
const SSH_FAILED = 255;

async function ssh(words: readonly string[], options: Options, command: Command): Promise<void> {
  const global = command.optsWithGlobals<Options>();
  const isNamed = options.machine !== undefined || options.unit !== undefined;
  const [either, ...rest] = isNamed ? [undefined, ...words] : words;
  const { client: api, signal } = await openSession(command);
  const [{ machines }, { units }] = await Promise.all([api.machines(), api.units()]);
  const machine = chooseTarget({ ...options, either }, machines, units);
  const directory = ownDirectory();
  const defaults = { User: machine.user, Port: String(machine.port) };
  const to = { host: machine.address, port: options.sshPort, user: undefined };
  const args = [
    ...(options.forwardAgent ? ["-A"] : []),
    ...jumpOver(global),
    ...pinned(machine, directory),
    ...sshArguments(global, to, defaults, directory),
    ...(rest.length > 0 ? [rest.join(" ")] : []),
  ];
  debug(`ssh ${args.join(" ")}`);
  const child = startSsh(args, "inherit", signal);
  const failed = once(child, "error").then(([error]) => {
    throw notStarted(error);
  });
  const [code] = await Promise.race([once(child, "close"), failed]);
  if (signal.aborted) throw new FlotillaError("interrupted", "interrupted");
  if (code === SSH_FAILED)
    throw new FlotillaError(
      "ssh-unreachable",
      `no shell on ${callMachine(machine)}, or it ended with ${code}`,
      {
        hint: "ssh said why; if the machine has a new host key and that was meant, flotillactl machine add takes it",
      },
    );
  process.exitCode = code ?? exitCodes.failed;
}

/** Pins the host key that the cluster knows. So ssh asks no question, and no other machine can answer in its place. */
function pinned({ id, hostKey }: MachineView, directory: string): string[] {
  if (hostKey === undefined) return [];
  const file = join(directory, "known_hosts");
  writeFileSync(file, `${id} ${hostKey}\n`);
  const settings = [
    ...[`HostKeyAlias=${id}`, `UserKnownHostsFile=${file}`, "GlobalKnownHostsFile=/dev/null"],
    "StrictHostKeyChecking=yes",
  ];
  return settings.flatMap((setting) => ["-o", setting]);
}

/** Goes through the host of --tunnel, with the same SSH options. */
function jumpOver(options: GlobalOptions): string[] {
  if (options.tunnel === undefined) return [];
  const args = sshArguments(options, parseDestination(options.tunnel), {}, ownDirectory());
  return ["-o", `ProxyCommand=${commandLine(["ssh", "-W", "[%h]:%p", ...args])}`];
}

export function define(command: Command): void {
  command
    .argument(
      "[target]",
      "a machine (its name, its address, its id or the beginning of that) or a unit; then a command for it",
    )
    .argument("[command...]", "run there instead of a shell")
    .option("--machine <machine>", "the machine, instead of the first argument")
    .option("--unit <unit>", "a unit, whose machine is used")
    .option("-A, --forward-agent", "let the other side use the SSH agent of this one")
    .option("--ssh-port <port>", "another port than the machine was enrolled with", atLeast(1))
    .addHelpText(
      "after",
      "\nA shell, or the command; its exit status is the command's. The machine must show the host key with which it\n" +
        "was enrolled, so nobody is asked. The key to log in with is this user's: the agent's, or a key file's.",
    )
    .action((target: string | undefined, words: string[], options: Options, self: Command) =>
      ssh([...(target === undefined ? [] : [target]), ...words], options, self),
    );
}
