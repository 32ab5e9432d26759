// The state refers to a machine by its id, which people cannot remember. These functions put its name into messages and
// events.

import type { MachineRecord } from "./state.ts";

type Named = Pick<MachineRecord, "address" | "name">;

/** The default name of a machine: its address, with invalid characters replaced. */
export const nameOfAddress = (address: string): string => address.replaceAll(/[^a-zA-Z0-9_.-]/g, "-");

/** The machine's name, or undefined if it has only the default name. */
export const givenName = ({ address, name }: Named): string | undefined =>
  name === undefined || name === nameOfAddress(address) ? undefined : name;

/** `w1 (192.0.2.21)`, or only the address if the machine has no name. */
export function callByAddress(machine: Named): string {
  const name = givenName(machine);
  return name === undefined ? machine.address : `${name} (${machine.address})`;
}

/** Matches a machine id in a sentence, with an optional address. An id in a command that users may copy does not match. */
const MENTION = /(?<=\b(?:machine|from|to|on|by|of) )([0-9a-f]{32})\b(?: \(([0-9a-f.:]+)\))?/g;

/**
 * Inserts the current names of machines before their ids: `machine w1 (2d29cae1...) is up`, with the whole id. Later
 * mentions of the same machine get only the name.
 */
export function nameMachines(text: string, machines: ReadonlyMap<string, Named>): string {
  const mentioned = new Set<string>();
  return text.replace(MENTION, (mention: string, id: string, address: string | undefined) => {
    const machine = machines.get(id);
    const name = machine && givenName(machine);
    if (name === undefined) return mention;
    if (mentioned.has(id)) return name;

    mentioned.add(id);
    return `${name} (${address === undefined ? id : `${id}, ${address}`})`;
  });
}
