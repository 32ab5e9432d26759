// The cluster cannot always prove that a lost machine has stopped its units. With this command, the user vouches that
// it is powered off, which releases them.

import { hostname, userInfo } from "node:os";
import type { Command } from "commander";
import type { MachineView } from "../../api/contract/machine.ts";
import { refuseIfAnswering } from "../../core/absence/workstation.ts";
import { print } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { confirmMachine } from "./confirmation.ts";
import { callMachine, findMachine } from "./names.ts";

const wholeId = /^[0-9a-f]{32}$/;

async function confirmDead(given: string, { confirm }: { confirm?: string }, self: Command): Promise<void> {
  const session = await openSession(self);
  const { machines, leftBehind = [] } = await session.client.machines();

  // A removed machine is in no list, but units that it may still run can wait for it, too.
  const isForgotten = wholeId.test(given) && !machines.some(({ id }) => id === given);
  const machine = isForgotten ? { id: given, address: "", bootId: null } : findMachine(machines, given);

  // The leader itself refuses a machine that it controls.
  const sought = [
    ...machines.filter(({ status }) => status !== "ready"),
    ...leftBehind.map(({ ssh, ...removed }) => ({ ...removed, ...ssh })),
  ].filter(({ id }) => id === machine.id);
  const look = (): Promise<void> =>
    refuseIfAnswering(session.workstation, sought, "its units would run twice");

  // The user must learn of a doubt before the prompt, and the machine may return during it.
  if (confirm === undefined && process.stdin.isTTY) {
    await look();
  }

  await confirmMachine(machine, await warningFor(machine, session), confirm, session);
  await look();

  const operator = `${process.env["SUDO_USER"] ?? userInfo().username}@${hostname()}`;
  await session.client.call("POST /v1/machines/:id/confirm-dead", {
    path: { id: machine.id },
    body: { bootId: machine.bootId, operator },
  });

  print(`Machine ${callMachine(machine)} confirmed dead; its units and volumes are released`);
}

/** Describes which units the confirmation releases, and whether waiting would suffice. */
async function warningFor(
  machine: MachineView | Pick<MachineView, "id" | "address">,
  { client }: Session,
): Promise<string> {
  const name = callMachine(machine);
  if (!("status" in machine)) {
    return `Machine ${name} was removed from the cluster. If it is not powered off, its units may run twice.`;
  }

  const { units } = await client.units();
  const placed = units.filter((unit) => !unit.isGlobal && unit.machine?.id === machine.id);
  const seconds = Math.ceil((machine.takeoverInMs ?? 0) / 1000);

  return [
    `Machine ${name} is ${machine.status}${machine.statusReason === null ? "" : `: ${machine.statusReason}`}.`,
    `Units on this machine: ${placed.map((unit) => unit.name).join(", ") || "none"}.`,
    seconds > 0
      ? `Its lease is guaranteed to have expired in ${seconds} s; units that depend only on the lease then fail over automatically.`
      : "",
    "Make sure that the machine is powered off. Otherwise units may run twice and corrupt their data.",
  ]
    .filter((line) => line !== "")
    .join("\n");
}

export function registerConfirmDead(machine: Command): void {
  machine
    .command("confirm-dead")
    .argument("<machine>", "machine name, address, ID or ID prefix; for a removed machine, the full ID")
    .description(
      "confirm that a machine is powered off, so that its units fail over immediately; refused while this host or a member can reach it",
    )
    .option("--confirm <machine>", "repeat the machine's name, address or ID to skip the confirmation prompt")
    .action(confirmDead);
}
