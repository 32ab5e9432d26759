import type { Client } from "../../api/client/client.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import { FlotillaError } from "../../util/error.ts";
import { callMachine } from "../output/machine-name.ts";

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
