// The members log in to a machine only if they know its host key. This command has the user confirm that key, and
// enrols the machine with it. A machine that must join a mesh is refused, because only bootstrap can configure that.

import { existsSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { type Command, InvalidArgumentError } from "commander";
import type { MachineView, ProbeRequest } from "../../api/contract/machine.ts";
import { MESH_INTERFACE, subnetOf } from "../../bootstrap/subnet.ts";
import { FlotillaError } from "../../util/error.ts";
import type { GlobalOptions } from "../arguments/global-options.ts";
import { usageError } from "../exit.ts";
import { confirm, print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { callMachine, machinesKnownAs } from "./names.ts";

function parseMetadata(text: string): Record<string, string> {
  const pairs = text.split(",").map((pair) => /^([^=\s]+)=(.*)$/.exec(pair));
  if (pairs.includes(null)) throw new InvalidArgumentError("Expected key=value,key=value.");
  return Object.fromEntries(pairs.map((pair) => [pair?.[1], pair?.[2]]));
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
  if (address === undefined || port > 65535) {
    throw usageError(`invalid address ${text}`, "use [USER@]HOST[:PORT]");
  }

  return { user: match?.[1] ?? "root", address, port };
}

/**
 * Adds a machine, or updates a known one. The user confirms its host key with --host-key, with --yes, or by answering. A known machine
 * keeps its metadata unless new ones are given.
 */
async function enrol(given: string, options: EnrolOptions, command: Command): Promise<void> {
  const target = parseSshAddress(given);
  const session = await openSession(command);
  const { machines } = await session.client.machines();
  const known = machines.find(({ address, port }) => address === target.address && port === target.port);
  const { hasMesh } = command.optsWithGlobals<GlobalOptions>();
  if (known === undefined && (hasMesh || isOutsideMesh(target.address, ownMeshAddress(), machines))) {
    throw new FlotillaError(
      "mesh-refused",
      `cannot add ${target.address}: only bootstrap can join a machine to the cluster's mesh`,
      {
        hint: "add a [[machine]] table to cluster.toml, and run flotillactl bootstrap cluster.toml; see docs/guides/mesh.md",
      },
    );
  }

  if (options.name !== undefined) {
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

function ownMeshAddress(): string | undefined {
  const hasInterface = existsSync(`/sys/class/net/${MESH_INTERFACE}`);
  return hasInterface ? networkInterfaces()[MESH_INTERFACE]?.[0]?.address : undefined;
}

/**
 * A machine of the cluster has no saved context, but its own interface shows the mesh. An address in the mesh is accepted there,
 * because a restore without a cluster file must add the machines that joined after the snapshot.
 */
export function isOutsideMesh(
  address: string,
  own: string | undefined,
  machines: readonly Pick<MachineView, "address">[],
): boolean {
  return (
    own !== undefined &&
    machines.some((machine) => machine.address === own) &&
    subnetOf(address) !== subnetOf(own)
  );
}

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

export function registerAdd(machine: Command): void {
  machine
    .command("add")
    .argument("<address>", "SSH address that the members connect to: [USER@]HOST[:PORT]")
    .description("verify a machine's host key and add the machine to the cluster")
    .option("--metadata <k=v,...>", "metadata that units can select with MachineMetadata=", parseMetadata)
    .option("--name <name>", "machine name, accepted in place of its ID or address")
    .option("--host-key <key>", "expected host key, such as 'ssh-ed25519 AAAA...'")
    .option("-y, --yes", "accept the machine's host key without asking")
    .action(enrol);
}
