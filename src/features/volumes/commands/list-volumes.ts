// `flotillactl list-volumes` prints a table of the cluster's volumes. This file defines its columns for `addListing`.

import type { Command } from "commander";
import { formatMachine, nameColumn } from "../../../cli/machines/names.ts";
import { addListing, type Listing } from "../../../cli/output/listing.ts";
import type { VolumeView } from "../routes/contract.ts";
import { adviceOn } from "./advice.ts";

/** `3/3` or `2/3 rebuilding`: the number of replicas in sync, and the states of the others. */
function formatCopies({ copies }: VolumeView): string {
  if (copies === null) return "-";
  if (copies.problem !== null) return "unknown";

  const others = copies.each.filter(({ state }) => state !== "whole").map(({ state }) => state);
  const whole = copies.each.length - others.length;
  return [`${whole}/${copies.each.length}`, ...[...new Set(others)].sort()].join(" ");
}

const formatAccess = ({ access, sharing }: VolumeView): string =>
  access !== "shared" || !sharing || sharing === "proven" ? access : sharing;

function describeProblem(
  volume: string,
  { code, message }: { readonly code: string; readonly message: string },
): string[] {
  const advice = adviceOn(`${code}: `);
  return [
    `Warning: volume ${volume}: ${code}: ${message}`,
    ...(advice === undefined ? [] : [`Hint: ${advice}`]),
  ];
}

const listing: Listing<VolumeView> = {
  columns: {
    name: ({ name }) => name,
    access: formatAccess,
    driver: ({ driver }) => driver ?? "-",
    owner: ({ owners, problem }, isFull) =>
      problem?.owner ?? owners.map((machine) => (isFull ? machine.id : formatMachine(machine))).join(","),
    "owner-name": ({ owners }) => owners.map(nameColumn).join(","),
    unit: ({ unit }) => unit,
    state: ({ state }) => state,
    copies: formatCopies,
  },
  fields: "name,access,driver,owner,unit,state,copies",
  rows: async (client) => [...(await client.call("GET /v1/volumes")).volumes],
  order: ({ name, unit }) => `${name} ${unit}`,
  toJson: (volume) => volume,
  notes: (volumes) =>
    volumes.flatMap(({ name, problem, copies }) =>
      [problem, copies?.problem ?? null].flatMap((one) => (one === null ? [] : describeProblem(name, one))),
    ),
};

export const define = (command: Command): void => addListing(command, listing);
