// `list-units`, `list-unit-files` and `list-machines`, which print the tables that fleetctl had. Each is defined by its
// columns. Warnings about units and machines go to stderr, so the tables stay as scripts expect them.

import type { Command } from "commander";
import type { MachineView } from "../../api/contract/machine.ts";
import { machineState, machineStateReason } from "../../api/contract/machine-problems.ts";
import { describeProblem } from "../../api/contract/problem.ts";
import type { Observed, UnitView } from "../../api/contract/unit.ts";
import { formatCpu, formatSize } from "../../core/unit/values.ts";
import { backupAgeS, formatBackup, formatVerified } from "../../features/datasets/commands/backup-age.ts";
import { replicationProblems } from "../../features/replica-sets/decisions/problems.ts";
import { systemClock } from "../../util/clock.ts";
import { callMachine, formatId, formatMachine, nameColumn } from "../machines/names.ts";
import { addListing, formatHash, type Listing } from "../output/listing.ts";
import { describeReason } from "../units/failures.ts";

interface Row {
  readonly unit: UnitView;
  /** Undefined if the unit is on no machine. As in fleet it then has no line, but it may have a note. */
  readonly observed: Observed | undefined;
}

const unitListing: Listing<Row> = {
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
  viewOf: ({ unit }) => unit,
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
const unitNotes = (units: readonly UnitView[]): string[] => [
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
function noteWaiting(unit: UnitView): string[] {
  const { name, desired, observed, reasons } = unit;
  const [reason] = reasons;
  const isUp = observed.some(({ active }) => active === "active" || active === "activating");

  return desired === "launched" && !isUp && reason
    ? [`Warning: ${name} waits: ${describeReason(reason, unit)}`]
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

const target = (unit: UnitView, isFull: boolean): string => {
  if (unit.isGlobal) return "global";
  return unit.machine === null ? "-" : formatMachine(unit.machine, isFull);
};

const unitFileListing: Listing<UnitView> = {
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
  viewOf: (unit) => unit,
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

const machineListing: Listing<MachineView> = {
  columns: {
    machine: (machine, isFull) => formatId(machine.id, isFull),
    ip: (machine) => machine.address,
    name: nameColumn,
    metadata: ({ metadata }) =>
      Object.keys(metadata)
        .sort()
        .map((key) => `${key}=${metadata[key]}`)
        .join(","),
    status: machineState,
    state: machineState,
    role: (machine) => machine.role ?? "-",
    witness: ({ isWitness }) => (isWitness ? "yes" : "no"),
    units: (machine) => String(machine.units),
    member: (machine) => machine.member ?? "-",
    fence: ({ fence }) => (fence === null ? "-" : fence.run.kind === "agent" ? fence.run.name : "command"),
    memory: ({ reserved, capacity }) =>
      `${formatSize(reserved.memoryBytes)}/${capacity ? formatSize(capacity.memoryBytes) : "?"}`,
    cpu: ({ reserved, capacity }) => `${formatCpu(reserved.cpuMilli)}/${capacity?.cpus ?? "?"}`,
    fingerprint: (machine) => machine.fingerprint,
  },
  fields: "machine,ip,metadata",
  rows: async (client) => [...(await client.machines()).machines],
  order: (machine) => machine.id,
  toJson: (machine) => ({
    machine: machine.id,
    ip: machine.address,
    name: machine.name ?? null,
    port: machine.port,
    user: machine.user,
    metadata: machine.metadata,
    status: machine.status,
    reason: machine.statusReason,
    boot: machine.bootId,
    member: machine.member,
    role: machine.role,
    ...(machine.isWitness && { witness: true }),
    units: machine.units,
    fingerprint: machine.fingerprint,
    exclusive: machine.isExclusiveCapable,
    fence: machine.fence,
    drain: machine.drain ?? null,
    capacity: machine.capacity ?? null,
    reserved: machine.reserved,
  }),
  notes: machineNotes,
};

/** fleet removes an absent machine from the list. Here it stays in the list, so a warning says that it is absent. */
export function machineNotes(machines: readonly MachineView[]): string[] {
  return machines
    .filter((machine) => machineState(machine) !== "ready")
    .map((machine) => {
      const why = machineStateReason(machine);
      const reason = why === null ? "" : `: ${why}`;
      return `Warning: machine ${callMachine(machine)} is ${machineState(machine)}${reason}`;
    });
}

export const define = {
  "list-units": (command: Command) => addListing(command, unitListing),
  "list-unit-files": (command: Command) => addListing(command, unitFileListing),
  "list-machines": (command: Command) => addListing(command, machineListing),
};
