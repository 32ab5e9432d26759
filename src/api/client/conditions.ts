// The web UI and `flotillactl top` summarize the cluster in the same way. This file reduces each unit and machine to
// one of five conditions, filters and sorts units, and combines problems that have one cause into one notice.
// ../contract/health.ts finds the problems.

import { findProblems } from "../contract/health.ts";
import type { MachineView } from "../contract/machine.ts";
import { isUnavailable } from "../contract/machine-problems.ts";
import type { EventView } from "../contract/member.ts";
import { callMachine, needsAttention, type Problem } from "../contract/problem.ts";
import { runProblem } from "../contract/run-problem.ts";
import type { Observed, UnitView } from "../contract/unit.ts";
import { isRunning, processStatus, statusOn } from "../contract/unit-status.ts";
import { compareNames, plural } from "../contract/words.ts";
import { isOutdated, type WatchedCluster } from "./watched-cluster.ts";

/** The overall status of a unit or machine, most urgent first. The values also appear in URLs and as CSS classes. */
export const conditions = ["trouble", "changing", "unknown", "well", "resting"] as const;
export type Condition = (typeof conditions)[number];

export const conditionLabels: Readonly<Record<Condition, string>> = {
  trouble: "Unhealthy",
  changing: "Changing",
  unknown: "Unknown",
  well: "Running",
  resting: "Inactive",
};

const isBetweenCrashes = (on: Observed): boolean => on.isCrashing === true && isRunning(on);

export function conditionOfUnit(unit: UnitView): Condition {
  const { observed, pending, movingTo, trial } = unit;
  if (isOutdated(unit)) return "unknown";

  const found = runProblem(unit);
  if (found) return found.kind === "unit-restarting" ? "changing" : "trouble";

  const states = observed.map((on) => statusOn(unit, on).state);
  if (states.includes("unknown")) return "unknown";

  const isChanging =
    states.includes("pending") || states.includes("starting") || observed.some(isBetweenCrashes);
  if (pending !== null || movingTo !== null || trial || isChanging) return "changing";
  return states.includes("ready") ? "well" : "resting";
}

/** The systemd state of a unit on one machine, or a count for a unit on several machines. */
export function stateWords(unit: UnitView): string {
  const [first, ...others] = unit.observed;
  if (isOutdated(unit)) return "unknown";
  if (unit.movingTo) return "moving";
  if (!first) return unit.desired === "launched" && !unit.isTemplate ? "waiting" : unit.desired;
  if (unit.replication && isRunning(first)) return unit.replication.role;
  if (others.length === 0) {
    if (processStatus(first).code === "restarting" || isBetweenCrashes(first)) return "crashing";
    return first.active === "active" || first.active === "inactive" ? first.sub : first.active;
  }

  return `${unit.observed.filter(isRunning).length} of ${unit.observed.length} active`;
}

/** The state of a machine in one word. */
export const machineWord = ({ status, isRebooting }: MachineView): string =>
  isRebooting ? "rebooting" : status;

export function conditionOfMachine(machine: MachineView): Condition {
  if (isUnavailable(machine)) return "trouble";
  const word = machineWord(machine);
  return word === "ready" ? "well" : word === "unknown" ? "unknown" : "changing";
}

/** How many members there are, and who leads them. */
export function membersWords({ machines, members, leader }: WatchedCluster): string {
  const leading = [...machines.values()].find(({ role }) => role === "leader");
  const count = plural(members.size, "member");
  if (leader === null) return `${count}, no leader`;

  return leading ? `${count}, leader ${callMachine(leading)}` : count;
}

export const countConditions = (units: Iterable<UnitView>): ReadonlyMap<Condition, number> => {
  const counts = new Map<Condition, number>();
  for (const unit of units) {
    const condition = conditionOfUnit(unit);
    counts.set(condition, (counts.get(condition) ?? 0) + 1);
  }

  return counts;
};

export const sortOrders = ["state", "name", "machine"] as const;
export type SortOrder = (typeof sortOrders)[number];

export interface Filter {
  /** Words that must all occur in the unit's name, description, machine or state. */
  readonly text: string;
  readonly condition?: Condition | undefined;
  readonly order: SortOrder;
}

export const locationOf = ({ machine, isGlobal }: UnitView): string =>
  machine ? callMachine(machine) : isGlobal ? "all machines" : "";

const textOf = (unit: UnitView): string =>
  [unit.name, unit.description, locationOf(unit), stateWords(unit), unit.machine?.address]
    .join(" ")
    .toLowerCase();

/** Derived units are shown on the page of the unit that they belong to. */
export const usersUnits = (units: Iterable<UnitView>): readonly UnitView[] =>
  [...units].filter(({ partOf }) => partOf === undefined);

/** The units of one machine. A global unit has only the state that it has there. */
export const unitsOn = (units: readonly UnitView[], id: string): UnitView[] =>
  units.flatMap((unit) => {
    if (!unit.isGlobal) return (unit.machine ?? unit.movingTo)?.id === id ? unit : [];

    const observed = unit.observed.filter(({ machine }) => machine.id === id);
    const reasons = unit.reasons.filter(({ machine }) => machine === id);
    return observed.length > 0 ? { ...unit, observed, reasons } : [];
  });

/** A project's own unit, networks and volumes. The overview names only its services. */
export const isProjectSupport = (unit: UnitView | undefined): boolean =>
  unit?.compose !== undefined && unit.compose.service === undefined;

/** The units that the cluster derives for a unit. The instances of a replica set share those of their template. */
export function derivedUnits(
  units: Iterable<UnitView>,
  { name, replication }: UnitView,
): readonly UnitView[] {
  const owners = replication ? [name, name.replace(/@.*\./, "@.")] : [name];
  return [...units]
    .filter(({ partOf }) => partOf !== undefined && owners.includes(partOf))
    .sort((a, b) => compareNames(a.name, b.name));
}

/** Filters and sorts units. */
export function selectUnits(
  units: Iterable<UnitView>,
  { text, condition, order }: Filter,
): readonly UnitView[] {
  const words = text
    .toLowerCase()
    .split(/\s+/)
    .filter((word) => word !== "");

  const found = [...units].filter((unit) => {
    if (condition !== undefined && conditionOfUnit(unit) !== condition) return false;
    return words.length === 0 || words.every((word) => textOf(unit).includes(word));
  });

  const rank = (unit: UnitView): string =>
    order === "state"
      ? String(conditions.indexOf(conditionOfUnit(unit)))
      : order === "machine"
        ? locationOf(unit)
        : "";

  return found
    .map((unit) => ({ unit, rank: rank(unit) }))
    .sort((a, b) => compareNames(a.rank, b.rank) || compareNames(a.unit.name, b.unit.name))
    .map(({ unit }) => unit);
}

/** One entry in the list of problems that need attention. */
export interface Notice {
  /** What it is about: units by name, or one machine by id; neither: the cluster as a whole. */
  readonly units: readonly string[];
  readonly machine?: string;
  /** The units that are down or waiting because of that machine. */
  readonly affected?: readonly string[];
  readonly what: string;
  readonly why?: string;
  /** Milliseconds since the epoch. */
  readonly sinceMs?: number;
}

/** The problems that an unavailable machine causes for its units. */
const consequences: readonly string[] = ["unit-unreachable", "unit-waiting"];

/** The problems that need attention, one entry for each cause. */
export function noticesIn(cluster: WatchedCluster, events: readonly EventView[] = []): readonly Notice[] {
  const problems = findProblems({
    leader: cluster.leader,
    members: [...cluster.members.values()],
    machines: [...cluster.machines.values()],
    units: [...cluster.units.values()],
    volumes: [...cluster.volumes.values()],
  }).filter(needsAttention);

  const { causes, affected } = foldIntoMachines(cluster, foldIntoOwners(cluster, problems));

  const suspectedAt = (id: string): number | undefined => {
    const event = events.findLast(({ kind, machine }) => machine === id && kind === "suspect");
    return event?.since ?? event?.at;
  };

  const byCause = new Map<string, Notice>();
  for (const { kind, unit, machine, summary, detail, since } of causes) {
    const cause = `${summary}\n${detail}`;
    const known = byCause.get(cause);
    const subject = unit === undefined ? machine?.id : undefined;
    const hit = affected.get(subject ?? "");
    const beganMs = subject === undefined ? since && Date.parse(since) : suspectedAt(subject);
    const sinceMs = Math.min(known?.sinceMs ?? Infinity, beganMs || Infinity);

    byCause.set(cause, {
      units: unit === undefined ? [] : [...(known?.units ?? []), unit],
      ...(subject === undefined ? {} : { machine: subject }),
      ...(kind === "machine-unavailable" && hit ? { affected: hit } : {}),
      what: summary,
      ...(detail === undefined ? {} : { why: detail }),
      ...(Number.isFinite(sinceMs) ? { sinceMs } : {}),
    });
  }

  return [...byCause.values()];
}

/** The problem of a derived unit is shown as its owner's, unless the owner is down too and says why. */
function foldIntoOwners({ units }: WatchedCluster, problems: readonly Problem[]): readonly Problem[] {
  const down = new Set(
    problems
      .filter(({ kind }) => kind.startsWith("unit-") && kind !== "unit-rolled-back")
      .map(({ unit }) => unit),
  );

  return problems.flatMap((problem) => {
    const owner = units.get(problem.unit ?? "")?.partOf;
    if (owner === undefined) return problem;

    return down.has(owner)
      ? []
      : { ...problem, unit: owner, summary: `has a derived unit, ${problem.unit}, that ${problem.summary}` };
  });
}

/** An unavailable machine is one cause, however many units and members it takes with it. */
function foldIntoMachines({ machines }: WatchedCluster, problems: readonly Problem[]) {
  const unavailable = problems.flatMap(({ kind, machine }) =>
    kind === "machine-unavailable" && machine ? machine.id : [],
  );

  const members = unavailable.map((id) => machines.get(id)?.member);
  const affected = new Map<string, readonly string[]>();
  const causes: Problem[] = [];

  for (const problem of problems) {
    const { kind, unit, member, machine: { id = "" } = {} } = problem;
    if (unit !== undefined && consequences.includes(kind) && unavailable.includes(id)) {
      affected.set(id, [...(affected.get(id) ?? []), unit]);
    } else if (kind !== "member-down" || !members.includes(member)) {
      causes.push(problem);
    }
  }

  return { causes, affected };
}
