import { type Command, InvalidArgumentError } from "commander";
import { knowsNames } from "../../api/client/client.ts";
import type { MachineView, ProbeRequest } from "../../api/contract/machine.ts";
import { FlotillaError } from "../../util/error.ts";
import { addWaitOptions, timeoutMsOf, type WaitOptions } from "../arguments/change-options.ts";
import { tellOnInterrupt, usageError } from "../exit.ts";
import { follow } from "../follow.ts";
import { askForMachine, findMachine, machinesKnownAs } from "../machines/find-machine.ts";
import { registerConfirmDead, registerFencing } from "../machines/machine-fence.ts";
import { callMachine } from "../output/machine-name.ts";
import { confirm, print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";

const pollMs = 500;

/** Waits until the machine is removed. Returns the units that may still run there because nobody reaches it. */
async function waitUntilGone(session: Session, id: string, timeoutMs: number): Promise<readonly string[]> {
  return follow(session.clock, { pauseMs: pollMs, timeoutMs }, async () => {
    const { machines, leftBehind = [] } = await session.client.machines();
    const machine = machines.find((one) => one.id === id);
    if (machine === undefined) return { result: leftBehind.find((one) => one.id === id)?.units ?? [] };
    const reason = machine.statusReason ?? "";
    return {
      progress: `removing ${callMachine(machine)}: ${reason}`,
      onTimeout: () => {
        throw new FlotillaError("timed-out", `machine ${id} is still being removed: ${reason}`);
      },
    };
  });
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

interface EnrolOptions {
  readonly metadata?: Readonly<Record<string, string>>;
  readonly hostKey?: string;
  readonly name?: string;
  readonly yes?: boolean;
}

/** `[USER@]HOST[:PORT]`, an IPv6 address with a port in brackets. */
export function parseSshAddress(text: string): ProbeRequest {
  const match = /^(?:([^@]+)@)?(?:\[([^@\]]+)\]|([^@:]+|[^@:]*:[^@]*:[^@]*))(?::(\d+))?$/.exec(text);
  const address = match?.[2] ?? match?.[3];
  const port = Number(match?.[4] ?? 22);
  if (address === undefined || port > 65535)
    throw usageError(`invalid address ${text}`, "use [USER@]HOST[:PORT]");
  return { user: match?.[1] ?? "root", address, port };
}

/**
 * Adds a machine, or updates a known one. The user confirms its host key with --host-key, with --yes, or by answering. A known machine
 * keeps its metadata unless new ones are given.
 */
export async function enrol(given: string, options: EnrolOptions, command: Command): Promise<void> {
  const target = parseSshAddress(given);
  const session = await openSession(command);
  const { machines } = await session.client.machines();
  const known = machines.find(({ address, port }) => address === target.address && port === target.port);
  if (options.name !== undefined) {
    if (!(await knowsNames(session.client))) throw namesUnknown();
    expectFreeName(options.name, machines, known);
  }
  const hostKey = options.hostKey ?? (await askForTrust(session, target, options.yes ?? false));
  const metadata = { ...(options.metadata ?? known?.metadata) };
  const { id } = await session.client.call("POST /v1/machines", {
    body: { ...target, name: options.name, hostKey, metadata },
  });
  const machine = { id, address: target.address, name: options.name ?? known?.name };
  print(`Machine ${callMachine(machine)} ${known ? "updated" : "added"}`);
}

const namesUnknown = () =>
  new FlotillaError("names-unknown", "the members' version does not support machine names", {
    hint: "omit --name, or upgrade the members with flotillactl bootstrap",
  });

/** @throws FlotillaError `machine-name-taken` if that word already finds another machine */
function expectFreeName(name: string, machines: readonly MachineView[], own: MachineView | undefined): void {
  const other = machinesKnownAs(machines, name).find(({ id }) => id !== own?.id);
  if (other === undefined) return;
  throw new FlotillaError(
    "machine-name-taken",
    `the name ${name} is already used by machine ${callMachine(other)}`,
    {
      hint: "choose a different --name",
    },
  );
}

async function askForTrust(
  { client, signal }: Session,
  target: ProbeRequest,
  isTrusted: boolean,
): Promise<string> {
  const { hostKey, fingerprint, machineId } = await client.call("POST /v1/machines/probe", { body: target });
  tell(`The host key of ${target.address} is ${hostKey.split(" ")[0]} ${fingerprint}`);
  if (machineId !== null) tell(`Its machine ID is ${machineId}.`);
  if (isTrusted || (await confirm("Trust this key and add the machine", signal))) return hostKey;
  throw new FlotillaError(
    "host-key-not-trusted",
    "the machine was not added: its host key was not confirmed",
    {
      hint: "compare the fingerprint with the output of ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub on the machine, then use --yes or --host-key",
    },
  );
}
