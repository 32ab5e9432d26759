// The web UI and `flotillactl top` show the states that the commands print, in one of five colors. This file reduces
// each unit and machine to such a condition, filters and sorts units, and combines problems that have one cause into one
// notice. assessment.ts applies it to the whole cluster.

import { inTermsOf } from "../../features/containers/decisions/compose/hints.ts";
import { stateOf } from "../../features/diagnosis/commands/service-state.ts";
import { foldReasons } from "../../features/readiness/commands/reasons.ts";
import type { MachineView } from "../contract/machine.ts";
import { isUnavailable, machineState } from "../contract/machine-problems.ts";
import type { EventView } from "../contract/member.ts";
import { callMachine, needsAttention, type Problem } from "../contract/problem.ts";
import { runProblem } from "../contract/run-problem.ts";
import type { Observed, UnitView } from "../contract/unit.ts";
import { isRunning, statusOn } from "../contract/unit-status.ts";
import { compareNames } from "../contract/words.ts";
import { isOutdated, type WatchedCluster } from "./watched-cluster.ts";

/** The overall status of a unit or machine, most urgent first. The values also appear in URLs and as CSS classes. */
export const conditions = ["trouble", "changing", "unknown", "well", "resting"] as const;
export type Condition = (typeof conditions)[number];

/** A state as it is shown. */
export interface Shown {
  readonly condition: Condition;
  readonly words: string;
}

/** The worst of the conditions. */
export const worstOf = (all: readonly Condition[]): Condition =>
  conditions.find((one) => all.includes(one)) ?? "resting";

const isBetweenCrashes = (on: Observed): boolean => on.isCrashing === true && isRunning(on);

/** Whether the unit runs as requested. It may have other problems. */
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

/** The state that `ps` and `why` print, and what else there is to know. `hasProblem`: the cluster's problems name the unit. */
export function showUnit(unit: UnitView, hasProblem: boolean): Shown {
  const { observed, replication, movingTo, isTemplate } = unit;
  if (isOutdated(unit)) return { condition: "unknown", words: "unknown" };

  const condition = conditionOfUnit(unit);
  const isUnexplained = hasProblem && condition !== "unknown" && !runProblem(unit);
  const details = [
    observed.length > 1 && `${observed.filter(isRunning).length} of ${observed.length} active`,
    observed.some(isRunning) && replication?.role,
    movingTo && "moving",
    isUnexplained && "needs attention",
  ].filter(Boolean);

  return {
    condition: isUnexplained ? "trouble" : condition,
    words: `${isTemplate ? "template" : stateOf(unit)}${details.length > 0 ? ` (${details.join(", ")})` : ""}`,
  };
}

const machineConditions: Readonly<Record<string, Condition>> = {
  ready: "well",
  drained: "resting",
  unknown: "unknown",
};

/** The state that `list-machines` prints. */
export function showMachine(machine: MachineView): Shown {
  const words = machineState(machine);
  const isTrouble = isUnavailable(machine) || Boolean(machine.drain?.stuck.length);
  return { condition: isTrouble ? "trouble" : (machineConditions[words] ?? "changing"), words };
}

/** Replaces the IDs of machines with their names. An ID in a path stays. */
export const withoutIds = (text: string, machines: WatchedCluster["machines"]): string =>
  text
    .replaceAll(/ \([0-9a-f]{8}([0-9a-f]{24}|\.{3})([,/][^)]*)?\)/g, "")
    .replaceAll(/(?<![\w/.@-])[0-9a-f]{32}(?![\w/-])/g, (id) => {
      const machine = machines.get(id);
      return machine ? callMachine(machine) : id;
    });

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

const textOf = (unit: UnitView, { words }: Shown): string =>
  [unit.name, unit.description, locationOf(unit), words, unit.machine?.address].join(" ");

/** Returns a test for whether a line has all words of a search. */
export function searchFor(text: string): (line: string) => boolean {
  const words = text.toLowerCase().split(/\s+/);
  return (line) => words.every((word) => line.toLowerCase().includes(word));
}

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
  show: (unit: UnitView) => Shown,
): readonly UnitView[] {
  const isFound = searchFor(text);
  const rank = (unit: UnitView, shown: Shown): string =>
    order === "state"
      ? String(conditions.indexOf(shown.condition))
      : order === "machine"
        ? locationOf(unit)
        : "";

  return [...units]
    .flatMap((unit) => {
      const shown = show(unit);
      const isMeant = shown.condition === (condition ?? shown.condition) && isFound(textOf(unit, shown));
      return isMeant ? { unit, rank: rank(unit, shown) } : [];
    })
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
export function noticesIn(
  cluster: WatchedCluster,
  problems: readonly Problem[],
  events: readonly EventView[],
): readonly Notice[] {
  const { causes, affected } = foldIntoMachines(
    cluster,
    foldIntoOwners(cluster, problems.filter(needsAttention)),
  );

  const suspectedAt = (id: string): number | undefined => {
    const event = events.findLast(({ kind, machine }) => machine === id && kind === "suspect");
    return event?.since ?? event?.at;
  };

  const byCause = new Map<string, Notice>();
  for (const { kind, unit, machine, summary, since, ...problem } of causes) {
    // Most machines refuse a unit for the same reason.
    const unplaced = kind === "unit-unplaced" ? cluster.units.get(unit ?? "") : undefined;
    const detail = unplaced ? inTermsOf(unplaced, foldReasons(unplaced.reasons).join("\n")) : problem.detail;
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
      ...(detail === undefined ? {} : { why: withoutIds(detail, cluster.machines) }),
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
