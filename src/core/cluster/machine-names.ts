import type { MachineRecord } from "./state.ts";

type Named = Pick<MachineRecord, "address" | "name">;

/** What a machine is called that cluster.toml gives no name: its address, as far as a name can hold that. */
export const nameOfAddress = (address: string): string => address.replaceAll(/[^a-zA-Z0-9_.-]/g, "-");

/** What people call a machine; undefined: they know it by its address. */
export const givenName = ({ address, name }: Named): string | undefined =>
  name === undefined || name === nameOfAddress(address) ? undefined : name;

/** `w1 (192.0.2.21)`, or the address alone: for messages that know machines by their addresses. */
export function callByAddress(machine: Named): string {
  const name = givenName(machine);
  return name === undefined ? machine.address : `${name} (${machine.address})`;
}

/** An id where a sentence speaks of the machine, and its address behind it; not within a command that can be copied. */
const MENTION = /(?<=\b(?:machine|from|to|on|by|of) )([0-9a-f]{32})\b(?: \(([0-9a-f.:]+)\))?/g;

/**
 * Puts the names that machines have now before their ids: `machine w1 (2d29cae1...) is up`, with the whole id. Where a machine is
 * mentioned again, its name is enough.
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
