import type { Command } from "commander";
import type { RestoredMachine } from "../../api/contract/contract.ts";
import { addListing, type Listing } from "../output/listing.ts";
import { callMachine, formatId, nameColumn } from "../output/machine-name.ts";

const listing: Listing<RestoredMachine> = {
  columns: {
    machine: (machine, isFull) => formatId(machine.id, isFull),
    ip: (machine) => machine.address,
    standing: (machine) => machine.standing,
    obeys: (machine) => machine.obeys ?? "-",
    found: ({ found }) => found.join(","),
    name: nameColumn,
  },
  fields: "machine,ip,standing,obeys,found",
  rows: async (client) => [...(await client.restore()).machines],
  order: (machine) => machine.id,
  toJson: ({ id, address, name = null, standing, obeys, found, problem }) => ({
    machine: id,
    ip: address,
    name,
    standing,
    obeys,
    found,
    problem,
  }),
  notes: (machines) => {
    if (machines.length === 0)
      return ["This cluster was not made from a snapshot: there is nothing to adopt"];
    const waiting = machines.filter(({ standing }) => standing === "waiting");
    const problems = waiting.flatMap((machine) =>
      machine.problem === null
        ? []
        : [`Warning: machine ${callMachine(machine)} cannot be looked at: ${machine.problem}`],
    );
    if (waiting.length === 0) return [];
    return [
      ...problems,
      `No exclusive unit is started before ${waiting.length === 1 ? "that machine is" : `${waiting.length} machines are`} adopted or confirmed dead:`,
      "  stop what is left of the old cluster's members, then flotillactl machine adopt --all",
      "  for one that is gone for good: flotillactl machine confirm-dead MACHINE",
    ];
  },
};

export function define(restore: Command): void {
  const status = restore.command("status");
  addListing(
    status.description("list the machines of the old cluster: which are adopted, and what was found there"),
    listing,
  );
}
