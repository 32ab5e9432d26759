import { type Command, InvalidArgumentError } from "commander";
import { sleep } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { usageError } from "../exit.ts";
import { tellOnInterrupt } from "../interruption.ts";
import { enrol } from "../machines/enrolment.ts";
import { askForMachine, findMachine } from "../machines/find-machine.ts";
import { registerConfirmDead } from "../machines/machine-dead.ts";
import { registerFencing } from "../machines/machine-fence.ts";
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
    showProgress(`removing ${callMachine(machine)}: ${machine.statusReason ?? ""}`);
    await sleep(session.clock, pollMs);
  }
}

async function remove(given: string, options: WaitOptions, command: Command): Promise<void> {
  const session = await openSession(command);
  const machine = await askForMachine(session.client, given);
  await session.client.call("DELETE /v1/machines/:id", { path: { id: machine.id } });
  const waiting = options.block
    ? waitUntilGone(session, machine.id, timeoutMsOf(options))
    : Promise.resolve([]);
  const left = await tellOnInterrupt(
    `the removal of machine ${machine.id} continues in the background`,
    waiting,
  );
  print(`Machine ${callMachine(machine)} removed`);
  if (machine.member)
    tell(
      `Warning: member ${machine.member} on this machine still counts towards the quorum; to remove it, run flotillactl member remove ${machine.member}`,
    );
  if (left.length === 0) return;
  tell(
    `The machine is unreachable. These units may still be running on it, and will be stopped if it reconnects: ${left.join(", ")}`,
  );
  tell(`Hint: if the machine is permanently powered off, run flotillactl machine confirm-dead ${machine.id}`);
}

function parseMetadata(text: string): Record<string, string> {
  const pairs = text.split(",").map((pair) => /^([^=\s]+)=(.*)$/.exec(pair));
  if (pairs.includes(null)) throw new InvalidArgumentError("Expected key=value,key=value.");
  return Object.fromEntries(pairs.map((pair) => [pair?.[1], pair?.[2]]));
}

interface AdoptOptions {
  readonly from?: string;
  readonly all?: boolean;
}

async function adopt(given: string | undefined, { from, all }: AdoptOptions, self: Command): Promise<void> {
  if ((given === undefined) !== (all === true))
    throw usageError(
      "specify either a machine or --all",
      "run flotillactl restore status to see the machines that await adoption",
    );
  const { client } = await openSession(self);
  const { machines } = await client.machines();
  const chosen =
    given === undefined
      ? machines.filter(({ status }) => status === "waiting")
      : [findMachine(machines, given)];
  // All at once, because running units go on only if every machine is adopted before its lease ends.
  await Promise.all(
    chosen.map(({ id }) => client.call("POST /v1/machines/:id/adopt", { path: { id }, body: { from } })),
  );
  for (const machine of chosen) print(`Machine ${callMachine(machine)} is being adopted`);
}

export function define(machine: Command): void {
  machine
    .command("add")
    .argument("<address>", "SSH address that the members connect to: [USER@]HOST[:PORT]")
    .description("verify a machine's host key and add the machine to the cluster")
    .option("--metadata <k=v,...>", "metadata that units can select with MachineMetadata=", parseMetadata)
    .option("--name <name>", "machine name, accepted in place of its ID or address")
    .option("--host-key <key>", "expected host key, such as 'ssh-ed25519 AAAA...'")
    .option("-y, --yes", "accept the machine's host key without asking")
    .action(enrol);
  machine
    .command("adopt")
    .argument("[machine]", "machine name, address, ID or ID prefix")
    .option("--from <cluster>", "ID of the machine's previous cluster (default: the restored cluster)")
    .option("--all", "adopt all machines that await adoption after a restore")
    .description("take over a machine from another cluster, and stop any leftover units of that cluster")
    .action(adopt);
  const removing = machine
    .command("remove")
    .argument("<machine>", "machine name, address, ID or ID prefix")
    .description("move a machine's units elsewhere and remove it from the cluster");
  addWaitOptions(removing).action(remove);

  registerConfirmDead(machine);
  registerFencing(machine);
}
