import { type Command, InvalidArgumentError } from "commander";
import type { FenceRequest } from "../../api/contract/fence.ts";
import { describeError, FlotillaError } from "../../error.ts";
import { readSettings, readStdin } from "../../text-file.ts";
import { usageError } from "../exit.ts";
import { callMachine } from "../output/machine-name.ts";
import { print } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { confirmMachine } from "./confirm-machine.ts";
import { askForMachine } from "./find-machine.ts";

type Pairs = Readonly<Record<string, string>>;
type Device = NonNullable<FenceRequest["device"]>;

interface SetOptions {
  readonly agent?: string;
  readonly command?: string;
  readonly none?: boolean;
  readonly set?: Pairs;
  readonly secret?: Pairs;
  readonly delay?: number;
  readonly check: boolean;
}

function pair(given: string, earlier: Pairs = {}): Pairs {
  const [, key, value] = /^([^=]+)=(.*)$/.exec(given) ?? [];
  if (key === undefined || value === undefined) throw new InvalidArgumentError("It takes key=value.");
  return { ...earlier, [key]: value };
}

/** A secret comes from a file or stdin, because `ps` and the shell's history show the command line. The error must not repeat it. */
function secretPair(given: string, earlier?: Pairs): Pairs {
  if (!/^[^=]+=(@.+|-)$/.test(given)) throw usageError("--secret takes key=@FILE, or key=- for stdin");
  return pair(given, earlier);
}

function milliseconds(given: string): number {
  if (!/^\d{1,6}$/.test(given)) throw new InvalidArgumentError("It takes whole milliseconds.");
  return Number(given);
}

async function readSecret(from: string): Promise<string> {
  try {
    const secret = from === "-" ? await readStdin() : readSettings(from.slice(1));
    return secret.replace(/\r?\n$/, "");
  } catch (cause) {
    if (cause instanceof FlotillaError) throw cause;
    throw new FlotillaError("file-unreadable", `cannot read a secret: ${describeError(cause)}`);
  }
}

async function deviceOf({ agent, command, none, set, secret, delay }: SetOptions): Promise<Device | null> {
  const chosen = [agent, command, none].filter((one) => one !== undefined).length;
  if (chosen !== 1) throw usageError("give one of --agent, --command and --none");
  if (none) return null;
  const secrets = await Promise.all(
    Object.entries(secret ?? {}).map(async ([key, from]) => [key, await readSecret(from)] as const),
  );
  return {
    run: agent === undefined ? { kind: "command", line: command ?? "" } : { kind: "agent", name: agent },
    settings: { ...set },
    secrets: Object.fromEntries(secrets),
    delayMs: delay ?? 0,
  };
}

async function setFence(given: string, options: SetOptions, self: Command): Promise<void> {
  const device = await deviceOf(options);
  const { client } = await openSession(self);
  const machine = await askForMachine(client, given);
  const { isChange } = await client.setFence(machine.id, { device, isUnchecked: !options.check });
  const what = device ? "has its fencing device" : "has no fencing device";
  print(`Machine ${callMachine(machine)} ${what}${isChange ? "" : " already"}`);
}

interface TestOptions {
  readonly off?: boolean;
  readonly confirm?: string;
  readonly json?: boolean;
}

async function testFence(given: string, options: TestOptions, self: Command): Promise<void> {
  const session = await openSession(self);
  const machine = await askForMachine(session.client, given);
  const warning = `Machine ${callMachine(machine)} is really switched off, with all that runs there, and on again.`;
  if (options.off) await confirmMachine(machine, warning, options.confirm, session);
  const trial = await session.client.testFence(machine.id, { off: options.off ?? false });
  if (options.json) print(JSON.stringify(trial, null, 2));
  else for (const step of [`run by member ${trial.member}`, ...trial.steps]) print(step);
  if (trial.problem !== null)
    throw new FlotillaError("fence-failed", `the device cannot be relied on: ${trial.problem}`);
}

export function registerFencing(machine: Command): void {
  machine
    .command("set-fence")
    .argument("<machine>", "name, address, id or the beginning of one")
    .description(
      "set the device that switches a machine off when no member hears it, so that nothing waits for its lease",
    )
    .option(
      "--agent <name>",
      "a ClusterLabs fence agent, installed on every member: fence_virsh, fence_ipmilan, ...",
    )
    .option(
      "--command <line>",
      "a command for /bin/sh, which gets off, on or status as $1, and exits as an agent does",
    )
    .option("--set <key=value>", "a setting, as the agent's manual page names it; may be repeated", pair)
    .option(
      "--secret <key=@file>",
      "a secret setting, which is never shown; key=- reads stdin; may be repeated",
      secretPair,
    )
    .option("--delay <ms>", "how long a suspect machine may still come back by itself", milliseconds)
    .option("--no-check", "accept the device even if it does not report that the machine is on")
    .option("--none", "nothing may switch it off")
    .action(setFence);
  machine
    .command("test-fence")
    .argument("<machine>", "name, address, id or the beginning of one")
    .description("ask a machine's fencing device whether the machine is on")
    .option("--off", "really switch it off, listen whether it is silent, and switch it on again")
    .option(
      "--confirm <machine>",
      "with --off: its address or id again, for scripts; otherwise you are asked",
    )
    .option("--json", "print one JSON object")
    .action(testFence);
}
