// A cluster that was restored from a snapshot has to adopt the machines of the old one. `flotillactl restore status`
// shows how far that has come, and which units it found on them.

import type { Command } from "commander";
import type { RestoredMachine } from "../../api/contract/machine.ts";
import { callMachine, formatId, nameColumn } from "../machines/names.ts";
import { addListing, type Listing } from "../output/listing.ts";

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
  rows: async (client) => [...(await client.call("GET /v1/restore")).machines],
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
    if (machines.length === 0) {
      return ["This cluster was not restored from a snapshot, so there are no machines to adopt"];
    }

    const waiting = machines.filter(({ standing }) => standing === "waiting");
    const problems = waiting.flatMap((machine) =>
      machine.problem === null
        ? []
        : [`Warning: cannot inspect machine ${callMachine(machine)}: ${machine.problem}`],
    );

    if (waiting.length === 0) return [];

    return [
      ...problems,
      `Exclusive units cannot start until ${waiting.length === 1 ? "1 more machine is" : `${waiting.length} more machines are`} adopted or confirmed dead:`,
      "  stop any remaining members of the old cluster, then run flotillactl machine adopt --all",
      "  if a machine is permanently lost, run flotillactl machine confirm-dead MACHINE",
    ];
  },
};

export function define(restore: Command): void {
  const status = restore.command("status");
  addListing(
    status.description(
      "list the machines of the restored cluster, their adoption status, and the units found on them",
    ),
    listing,
  );
}
