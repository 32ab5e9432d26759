import type { Command } from "commander";
import type { UnitView } from "../../api/contract/unit.ts";
import { addListing, formatHash, type Listing } from "../output/listing.ts";
import { formatMachine, nameColumn } from "../output/machine-name.ts";

const target = (unit: UnitView, isFull: boolean): string => {
  if (unit.isGlobal) return "global";
  return unit.machine === null ? "-" : formatMachine(unit.machine, isFull);
};

const listing: Listing<UnitView> = {
  columns: {
    unit: (unit) => unit.name,
    hash: (unit, isFull) => formatHash(unit.hash, isFull),
    dstate: (unit) => unit.desired,
    state: (unit) => unit.current ?? "-",
    target,
    /** fleetctl's old name for `target`. */
    tmachine: target,
    "machine-name": ({ machine }) => nameColumn(machine),
    desc: (unit) => unit.description,
    global: (unit) => String(unit.isGlobal),
  },
  fields: "unit,hash,dstate,state,target",
  rows: async (client) => (await client.units()).units.filter((unit) => !unit.isDestroyed),
  unitOf: (unit) => unit.name,
  order: (unit) => unit.name,
  toJson: (unit) => ({
    unit: unit.name,
    hash: unit.hash,
    dstate: unit.desired,
    state: unit.current,
    machine: unit.machine?.id ?? null,
    ip: unit.machine?.address ?? null,
    machineName: unit.machine?.name ?? null,
    desc: unit.description,
    global: unit.isGlobal,
    exclusive: unit.isExclusive,
    reasons: unit.reasons,
    pending: unit.pending,
  }),
};

export const define = (command: Command): void => addListing(command, listing);
