import type { Command } from "commander";
import { knowsNames } from "../../api/client/client.ts";
import type { MachineView, ProbeRequest } from "../../api/contract/machine.ts";
import { FlotillaError } from "../../util/error.ts";
import { usageError } from "../exit.ts";
import { callMachine } from "../output/machine-name.ts";
import { confirm, print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { machinesKnownAs } from "./find-machine.ts";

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
