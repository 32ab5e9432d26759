// Like systemctl, `stop` leaves the units running that the stopped ones pulled in. They may hold a port or an address.

import type { Client } from "../../api/client/client.ts";
import { callMachine } from "../machines/names.ts";

/** Notes that name the units which now run for nothing, with the commands that stop them. */
export async function describeLeftRunning(client: Client, stopped: readonly string[]): Promise<string[]> {
  const left = (await client.units({ names: stopped })).units
    .flatMap(({ observed }) => observed)
    .flatMap(({ machine, leftRunning = [] }) => leftRunning.map((name) => ({ name, machine })))
    .filter(({ name }) => !stopped.includes(name));
  if (left.length === 0) return [];

  const { units } = await client.units({ names: left.map(({ name }) => name) });

  // `stop` does not know an implicit instance, and would reach a global unit on other machines too.
  const isStoppable = (name: string): boolean | undefined =>
    units
      .find((unit) => unit.name === name)
      ?.observed.filter(({ active }) => active === "active")
      .every(({ machine }) => left.some((one) => one.name === name && one.machine.id === machine.id));

  const commands = new Map<string, Set<string>>();
  for (const { name, machine } of left) {
    const command = isStoppable(name)
      ? "run flotillactl stop"
      : `on ${callMachine(machine)}, run systemctl stop`;
    commands.set(command, (commands.get(command) ?? new Set()).add(name));
  }

  return [...commands].map(([command, [...names]]) => {
    const words = names.map((name) => (name.includes("\\") ? `'${name}'` : name)).join(" ");
    return `Note: still running, but used by no launched unit: ${names.join(", ")}; ${command} ${words}`;
  });
}
