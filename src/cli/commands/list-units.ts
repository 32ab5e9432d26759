import type { Command } from "commander";
import { describeProblem } from "../../api/contract/health.ts";
import type { Observed, UnitView } from "../../api/contract/unit.ts";
import { formatSize } from "../../core/unit/values.ts";
import { backupAgeS, formatBackup, formatVerified } from "../../features/datasets/commands/backup-age.ts";
import { replicationProblems } from "../../features/replica-sets/decisions/problems.ts";
import { systemClock } from "../../util/clock.ts";
import { addListing, formatHash, type Listing } from "../output/listing.ts";
import { formatMachine, nameColumn } from "../output/machine-name.ts";
import { describeReason } from "../units/shortfall.ts";

interface Row {
  readonly unit: UnitView;
  /** Undefined if the unit is on no machine. As in fleet it then has no line, but it may have a note. */
  readonly observed: Observed | undefined;
}

const listing: Listing<Row> = {
  columns: {
    unit: ({ unit }) => unit.name,
    load: ({ observed }) => observed?.load ?? "",
    active: ({ observed }) => observed?.active ?? "",
    sub: ({ observed }) => observed?.sub ?? "",
    machine: ({ observed }, isFull) => (observed ? formatMachine(observed.machine, isFull) : ""),
    "machine-name": ({ observed }) => nameColumn(observed?.machine),
    health: ({ unit }) => unit.health?.status ?? "-",
    role: ({ unit }) => unit.replication?.role ?? "-",
    lag: ({ unit: { replication } }) =>
      replication?.lagBytes === undefined ? "-" : formatSize(replication.lagBytes),
    backup: ({ unit }) => formatBackup(unit.backup, systemClock.wall()),
    verified: ({ unit }) => formatVerified(unit.backup, systemClock.wall()),
    hash: ({ unit }, isFull) => formatHash(unit.hash, isFull),
  },
  fields: "unit,machine,active,sub",
  rows: async (client) => {
    const { units } = await client.units();
    return units.flatMap((unit) => {
      const seen: readonly (Observed | undefined)[] = unit.observed.length > 0 ? unit.observed : [undefined];
      return seen.map((observed) => ({ unit, observed }));
    });
  },
  isShown: ({ observed }) => observed !== undefined,
  unitOf: ({ unit }) => unit.name,
  order: ({ unit, observed }) => `${unit.name} ${observed?.machine.id}`,
  toJson: ({ unit, observed }) => ({
    unit: unit.name,
    load: observed?.load,
    active: observed?.active,
    sub: observed?.sub,
    machine: observed?.machine.id,
    ip: observed?.machine.address,
    machineName: observed?.machine.name ?? null,
    hash: unit.hash,
    health: unit.health,
    replication: unit.replication,
    ...(unit.backup ? { backup: { ...unit.backup, ageS: backupAgeS(unit.backup, systemClock.wall()) } } : {}),
  }),
  notes: (rows) => unitNotes([...new Set(rows.map(({ unit }) => unit))]),
};

/** Warnings about units that are unhealthy or waiting. */
export const unitNotes = (units: readonly UnitView[]): string[] => [
  ...units.flatMap(noteHealth),
  ...units.flatMap(noteFault),
  ...[...replicationProblems(units, false)].map((problem) => `Warning: ${describeProblem(problem)}`),
  ...limitNotes(units.flatMap(noteWaiting)),
];

const noteHealth = ({ name, health }: UnitView): string[] =>
  health?.status === "unhealthy" ? [`Warning: ${name} is unhealthy: ${health.reason}`] : [];

const noteFault = ({ name, knownFault }: UnitView): string[] =>
  knownFault ? [`Warning: ${name} is outdated: ${knownFault}. Run flotillactl backup upgrade ${name}`] : [];

/** Why a unit that should run does not run anywhere: the first reason of those that `status` shows. */
function noteWaiting({ name, desired, observed, reasons }: UnitView): string[] {
  const [reason] = reasons;
  const isUp = observed.some(({ active }) => active === "active" || active === "activating");
  return desired === "launched" && !isUp && reason
    ? [`Warning: ${name} waits: ${describeReason(reason)}`]
    : [];
}

/** Limits the warnings, because a thousand units may wait for one missing machine. */
const NOTES_MAX = 10;
const limitNotes = (notes: readonly string[]): string[] => [
  ...notes.slice(0, NOTES_MAX),
  ...(notes.length > NOTES_MAX
    ? [`Warning: ${notes.length - NOTES_MAX} more units are waiting; run flotillactl why UNIT for details`]
    : []),
];

export const define = (command: Command): void => addListing(command, listing);
