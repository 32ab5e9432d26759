import type { UnitView } from "../api/contract/unit.ts";
import { callMachine, compareNames } from "./names.ts";
import { type Condition, conditionOfUnit, conditions, stateWords } from "./standing.ts";

export const orders = ["state", "name", "machine"] as const;
export type Order = (typeof orders)[number];

export interface Filter {
  /** Words that must all occur in the unit's name, description, machine or state. */
  readonly text: string;
  readonly standing: Condition | undefined;
  readonly order: Order;
}

const homeOf = ({ machine, isGlobal }: UnitView): string =>
  machine ? callMachine(machine) : isGlobal ? "all machines" : "";

const textOf = (unit: UnitView): string =>
  [unit.name, unit.description, homeOf(unit), stateWords(unit), unit.machine?.address]
    .join(" ")
    .toLowerCase();

/** Derived units are shown on the page of the unit that they belong to. */
export const usersUnits = (units: Iterable<UnitView>): readonly UnitView[] =>
  [...units].filter(({ partOf }) => partOf === undefined);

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

/** The units that fit, in their order. */
export function selectUnits(
  units: Iterable<UnitView>,
  { text, standing, order }: Filter,
): readonly UnitView[] {
  const words = text
    .toLowerCase()
    .split(/\s+/)
    .filter((word) => word !== "");
  const found = [...units].filter((unit) => {
    if (standing !== undefined && conditionOfUnit(unit) !== standing) return false;
    return words.length === 0 || words.every((word) => textOf(unit).includes(word));
  });
  const rank = (unit: UnitView): string =>
    order === "state"
      ? String(conditions.indexOf(conditionOfUnit(unit)))
      : order === "machine"
        ? homeOf(unit)
        : "";
  return found
    .map((unit) => ({ unit, rank: rank(unit) }))
    .sort((a, b) => compareNames(a.rank, b.rank) || compareNames(a.unit.name, b.unit.name))
    .map(({ unit }) => unit);
}
