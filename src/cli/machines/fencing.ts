// A device that powers off an unreachable machine lets its units fail over before the lease ends. `machine set-fence`
// configures such a device, and `machine test-fence` tries it out. core/leader/fencing.ts uses it.

import { type Command, InvalidArgumentError } from "commander";
import type { FenceRequest } from "../../api/contract/machine.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import { readSettings, readStdin } from "../../util/text-file.ts";
import { spanIn } from "../arguments/span.ts";
import { usageError } from "../exit.ts";
import { output, print } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { confirmMachine } from "./confirmation.ts";
import { askForMachine, callMachine } from "./names.ts";

/** A test runs the device's program five times, for up to 20 s each. */
const fenceTestMs = 100_000;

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
  if (key === undefined || value === undefined) throw new InvalidArgumentError("Expected key=value.");
  return { ...earlier, [key]: value };
}

/** A secret comes from a file or stdin, because `ps` and the shell's history show the command line. The error must not repeat it. */
function secretPair(given: string, earlier?: Pairs): Pairs {
  if (!/^[^=]+=(@.+|-)$/.test(given)) {
    throw usageError("--secret requires key=@FILE, or key=- to read standard input");
  }

  return pair(given, earlier);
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
  if (chosen !== 1) throw usageError("specify exactly one of --agent, --command and --none");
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

  const { isChange } = await client.call("POST /v1/machines/:id/fence", {
    path: { id: machine.id },
    body: { device, isUnchecked: !options.check },
  });

  const change = device ? "configured" : "removed";
  print(`Fencing device of machine ${callMachine(machine)} ${isChange ? change : "unchanged"}`);
}

interface TestOptions {
  readonly off?: boolean;
  readonly confirm?: string;
  readonly json?: boolean;
}

async function testFence(given: string, options: TestOptions, self: Command): Promise<void> {
  const session = await openSession(self);
  const machine = await askForMachine(session.client, given);
  const warning = `Machine ${callMachine(machine)} will be powered off and on again. This interrupts everything that runs on it.`;
  if (options.off) await confirmMachine(machine, warning, options.confirm, session);

  const result = await session.client.call("POST /v1/machines/:id/test-fence", {
    path: { id: machine.id },
    body: { off: options.off ?? false },
    serverWaitMs: fenceTestMs,
  });

  output(options, result, () => [`run by member ${result.member}`, ...result.steps]);
  if (result.problem !== null) {
    throw new FlotillaError("fence-failed", `the fencing device failed the test: ${result.problem}`);
  }
}

export function registerFencing(machine: Command): void {
  machine
    .command("set-fence")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description(
      "configure a fencing device that powers off the machine when it is unreachable, so that failover need not wait for the lease",
    )
    .option(
      "--agent <name>",
      "ClusterLabs fence agent, such as fence_ipmilan; must be installed on every member",
    )
    .option(
      "--command <line>",
      "shell command that receives off, on or status as $1, and exits like a fence agent",
    )
    .option("--set <key=value>", "set an agent parameter; may be repeated", pair)
    .option(
      "--secret <key=@file>",
      "read a secret parameter from a file, or from standard input with key=-; may be repeated",
      secretPair,
    )
    .option(
      "--delay <ms>",
      "how long to wait for an unreachable machine to recover before fencing it",
      spanIn("milliseconds", 0),
    )
    .option("--no-check", "accept the device even if it does not report that the machine is on")
    .option("--none", "remove the fencing device")
    .action(setFence);

  machine
    .command("test-fence")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description("test a machine's fencing device by querying the power status")
    .option("--off", "power the machine off, verify that it stops responding, and power it on again")
    .option(
      "--confirm <machine>",
      "with --off, repeat the machine's name, address or ID to skip the confirmation prompt",
    )
    .option("--json", "print the result as JSON")
    .action(testFence);
}
