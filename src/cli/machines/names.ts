// A machine has an id, an address and perhaps a name. This file chooses which of them flotillactl prints, and finds the
// machine that a user means by any of them.

import type { Client } from "../../api/client/client.ts";
import type { MachineRef } from "../../api/contract/common.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import { FlotillaError } from "../../util/error.ts";

const shortIdLength = 8;

/** `f1ee1000...`, or the whole id. */
export function formatId(id: string, isFull: boolean): string {
  return isFull || id.length <= shortIdLength ? id : `${id.slice(0, shortIdLength)}...`;
}

/** `f1ee1000.../172.21.8.11`: a machine as fleetctl prints it. */
export function formatMachine(machine: MachineRef, isFull = false): string {
  const id = formatId(machine.id, isFull);
  return machine.address === "" ? id : `${id}/${machine.address}`;
}

/** A machine in messages for users. Its name comes first, if it has one. */
export const callMachine = (machine: MachineRef): string =>
  machine.name && machine.name !== machine.address
    ? `${machine.name} (${formatMachine(machine)})`
    : formatMachine(machine);

/** A machine in lines that fleetctl prints, too. The name is added only on a terminal, because scripts read these lines. */
export const callOnTerminal = (machine: MachineRef): string =>
  process.stdout.isTTY ? callMachine(machine) : formatMachine(machine);

/** A machine's name alone, for a column. */
export const nameColumn = (machine: MachineRef | null | undefined): string => machine?.name ?? "-";

type Way = (machine: MachineView, given: string) => boolean;

/** The ways to name a machine. The first way that finds any machine counts. */
const ways: readonly Way[] = [
  ({ id, address }, given) => id === given || address === given,
  ({ name }, given) => name === given,
  // A member's id is NAME and random digits.
  ({ member }, given) => member?.slice(0, member.lastIndexOf(".")) === given,
];

/** The machines with this id, address or name; several if the word is ambiguous. */
export function machinesKnownAs(machines: readonly MachineView[], given: string): readonly MachineView[] {
  for (const isMeant of ways) {
    const found = machines.filter((machine) => isMeant(machine, given));
    if (found.length > 0) return found;
  }

  return [];
}

/** Also finds machines by the beginning of their ids. Names come first, because a name such as `db` can also begin an id. */
export function machinesCalled(machines: readonly MachineView[], given: string): readonly MachineView[] {
  const found = machinesKnownAs(machines, given);
  const beginning = given.replace(/\.\.\.$/, "");
  return found.length > 0 ? found : machines.filter(({ id }) => id.startsWith(beginning));
}

/** The one machine with this address, name, id or beginning of an id. */
export function findMachine(machines: readonly MachineView[], given: string): MachineView {
  const found = machinesCalled(machines, given);
  const [machine] = found;
  if (machine !== undefined && found.length === 1) return machine;

  throw new FlotillaError(
    "machine-not-found",
    machine === undefined
      ? `machine ${given} not found`
      : `${given} matches more than one machine: ${listMachines(found)}`,
    {
      hint: "specify a machine name, address, ID or ID prefix; flotillactl list-machines lists the machines",
    },
  );
}

const LISTED_MAX = 5;

const listMachines = (machines: readonly MachineView[]): string =>
  [...machines.slice(0, LISTED_MAX).map(callMachine), ...(machines.length > LISTED_MAX ? ["..."] : [])].join(
    ", ",
  );

/** Finds a machine among those that the cluster has now. */
export const askForMachine = async (client: Client, given: string): Promise<MachineView> =>
  findMachine((await client.machines()).machines, given);
