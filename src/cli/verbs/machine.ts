import { type Command, InvalidArgumentError } from "commander";
import { sleep } from "../../clock.ts";
import { FlotillaError } from "../../error.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { usageError } from "../exit.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { enrol } from "../machines/enrolment.ts";
import { askForMachine, findMachine } from "../machines/find-machine.ts";
import { registerConfirmDead } from "../machines/machine-dead.ts";
import { registerDraining } from "../machines/machine-drain.ts";
import { registerFencing } from "../machines/machine-fence.ts";
import { registerReboot } from "../machines/machine-reboot.ts";
import { callMachine } from "../output/machine-name.ts";
import { print, showProgress, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

const pollMs = 500;

/** Waits until the machine is removed. Returns the units that may still run there because nobody reaches it. */
async function waitUntilGone(session: Session, id: string, timeoutMs: number): Promise<readonly string[]> {
  const deadlineMs = session.clock.now() + timeoutMs;
  for (;;) {
    const { machines, leftBehind = [] } = await session.client.machines();
    const machine = machines.find((one) => one.id === id);
    if (machine === undefined) return leftBehind.find((one) => one.id === id)?.units ?? [];
    if (session.clock.now() >= deadlineMs)
      throw new FlotillaError(
        "timed-out",
        `machine ${id} is still being removed: ${machine.statusReason ?? ""}`,
      );
    showProgress(`waiting for ${callMachine(machine)} to be left: ${machine.statusReason ?? ""}`);
    await sleep(session.clock, pollMs);
  }
}

async function remove(given: string, options: WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const machine = await askForMachine(session.client, given);
  await session.client.removeMachine(machine.id);
  const waiting = options.block
    ? waitUntilGone(session, machine.id, timeoutMsOf(options))
    : Promise.resolve([]);
  const left = await tellOnInterrupt(`removal of machine ${machine.id} goes on`, waiting);
  print(`Machine ${callMachine(machine)} removed`);
  if (left.length === 0) return;
  tell(`Nobody reaches it. These may run on there, and are stopped when it is back: ${left.join(", ")}`);
  tell(`Hint: if it is off for good, say so: flotillactl machine confirm-dead ${machine.id}`);
}

function parseMetadata(text: string): Record<string, string> {
  const pairs = text.split(",").map((pair) => /^([^=\s]+)=(.*)$/.exec(pair));
  if (pairs.includes(null)) throw new InvalidArgumentError("It takes key=value,key=value.");
  return Object.fromEntries(pairs.map((pair) => [pair?.[1], pair?.[2]]));
}

interface AdoptOptions {
  readonly from?: string;
  readonly all?: boolean;
}

async function adopt(given: string | undefined, { from, all }: AdoptOptions, self: Command): Promise<void> {
  if ((given === undefined) !== (all === true))
    throw usageError("give a machine, or --all", "flotillactl restore status shows which ones wait");
  const { client } = await openSession(self);
  const { machines } = await client.machines();
  const chosen =
    given === undefined
      ? machines.filter(({ status }) => status === "waiting")
      : [findMachine(machines, given)];
  // All at once, because running units go on only if every machine is adopted before its lease ends.
  await Promise.all(chosen.map(({ id }) => client.adoptMachine(id, { from })));
  for (const machine of chosen) print(`Machine ${callMachine(machine)} is being adopted`);
}

export function define(machine: Command): void {
  machine
    .command("add")
    .argument("<address>", "[USER@]HOST[:PORT], as the members reach its sshd")
    .description("add a machine, after a look at its host key")
    .option("--metadata <k=v,...>", "what units ask for with MachineMetadata=", parseMetadata)
    .option("--name <name>", "a name for it, accepted in place of its id or address")
    .option("--host-key <key>", "the host key to expect: 'ssh-ed25519 AAAA...'")
    .option("-y, --yes", "trust the host key that it shows")
    .action(enrol);
  machine
    .command("adopt")
    .argument("[machine]", "name, address, id or the beginning of one")
    .option("--from <cluster>", "id of the cluster that gives it up (default: the one that was restored)")
    .option("--all", "every machine that waits since the restore")
    .description("take over a machine of another cluster, and stop what that cluster left running there")
    .action(adopt);
  const removing = machine
    .command("remove")
    .argument("<machine>", "name, address, id or the beginning of one")
    .description("remove a machine; its units move to others first");
  addWaitOptions(removing).action(remove);
  registerDraining(machine);
  registerReboot(machine);
  registerConfirmDead(machine);
  registerFencing(machine);
}
