// A machine obeys one cluster, so a restored or different cluster must be told to take it over. This command sends that
// request for one machine, or for all that await it after a restore.

import type { Command } from "commander";
import { usageError } from "../exit.ts";
import { print } from "../output/terminal.ts";
import { openSession } from "../session.ts";
import { callMachine, findMachine } from "./names.ts";

interface AdoptOptions {
  readonly from?: string;
  readonly all?: boolean;
}

async function adopt(given: string | undefined, { from, all }: AdoptOptions, self: Command): Promise<void> {
  if ((given === undefined) !== (all === true)) {
    throw usageError(
      "specify either a machine or --all",
      "run flotillactl restore status to see the machines that await adoption",
    );
  }

  const { client } = await openSession(self);
  const { machines } = await client.machines();
  const chosen =
    given === undefined
      ? machines.filter(({ status }) => status === "waiting")
      : [findMachine(machines, given)];

  // All at once, because running units go on only if every machine is adopted before its lease ends.
  await Promise.all(
    chosen.map(({ id }) => client.call("POST /v1/machines/:id/adopt", { path: { id }, body: { from } })),
  );
  for (const machine of chosen) print(`Machine ${callMachine(machine)} is being adopted`);
}

export function registerAdopt(machine: Command): void {
  machine
    .command("adopt")
    .argument("[machine]", "machine name, address, ID or ID prefix")
    .option("--from <cluster>", "ID of the machine's previous cluster (default: the restored cluster)")
    .option("--all", "adopt all machines that await adoption after a restore")
    .description("take over a machine from another cluster, and stop any leftover units of that cluster")
    .action(adopt);
}
