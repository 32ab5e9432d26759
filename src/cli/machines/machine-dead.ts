import { hostname, userInfo } from "node:os";
import type { Command } from "commander";
import type { MachineView } from "../../api/contract/contract.ts";
import { callMachine } from "../output/machine-name.ts";
import { print } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { confirmMachine } from "./confirm-machine.ts";
import { findMachine } from "./find-machine.ts";

const wholeId = /^[0-9a-f]{32}$/;

async function confirmDead(given: string, { confirm }: { confirm?: string }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { machines } = await session.client.machines();
  // A removed machine is in no list, but units that it may still run can wait for it, too.
  const isForgotten = wholeId.test(given) && !machines.some(({ id }) => id === given);
  const machine = isForgotten ? { id: given, address: "", bootId: null } : findMachine(machines, given);
  await confirmMachine(machine, await warningFor(machine, session), confirm, session);
  const operator = `${process.env["SUDO_USER"] ?? userInfo().username}@${hostname()}`;
  await session.client.confirmDead(machine.id, { bootId: machine.bootId, operator });
  print(`Machine ${callMachine(machine)} confirmed dead; what it held is free`);
}

/** Says what the confirmation frees, and whether waiting would do, too. */
async function warningFor(
  machine: MachineView | Pick<MachineView, "id" | "address">,
  { client }: Session,
): Promise<string> {
  const name = callMachine(machine);
  if (!("status" in machine))
    return `Machine ${name} was removed. If it is not off, units that it still runs may run twice.`;
  const { units } = await client.units();
  const held = units.filter((unit) => !unit.isGlobal && unit.machine?.id === machine.id);
  const seconds = Math.ceil((machine.takeoverInMs ?? 0) / 1000);
  return [
    `Machine ${name} is ${machine.status}${machine.statusReason === null ? "" : `: ${machine.statusReason}`}.`,
    `It holds ${held.map((unit) => unit.name).join(", ") || "nothing"}.`,
    seconds > 0 ? `Its lease is over for certain in ${seconds} s; what that frees moves then by itself.` : "",
    "Is its power off? If it is not, units may run twice and spoil their data.",
  ]
    .filter((line) => line !== "")
    .join("\n");
}

export function registerConfirmDead(machine: Command): void {
  machine
    .command("confirm-dead")
    .argument("<machine>", "name, address, id or the beginning of one; the whole id of one that was removed")
    .description(
      "say that a machine is off, so that what it holds is free at once; refused while a member hears it",
    )
    .option("--confirm <machine>", "its address or id again, for scripts; otherwise you are asked")
    .action(confirmDead);
}
