import type { MachineRef } from "../../api/contract/common.ts";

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

/** A machine in messages for people. Its name comes first, if it has one. */
export const callMachine = (machine: MachineRef): string =>
  machine.name && machine.name !== machine.address
    ? `${machine.name} (${formatMachine(machine)})`
    : formatMachine(machine);

/** A machine in lines that fleetctl prints, too. The name is added only on a terminal, because scripts read these lines. */
export const callOnTerminal = (machine: MachineRef): string =>
  process.stdout.isTTY ? callMachine(machine) : formatMachine(machine);

/** A machine's name alone, for a column. */
export const nameColumn = (machine: MachineRef | null | undefined): string => machine?.name ?? "-";
