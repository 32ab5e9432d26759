// Compares what one step of a scenario did under systemd and under Flotilla. Only what systemd makes deterministic counts:
// the events of each unit, their order between units that After= or Before= orders, the units that run afterwards, and
// whether the command succeeded.
import type { UnitView } from "../../../src/api/contract/unit.ts";
import type { Result } from "./client.ts";
import { namedBy, type Scenario, type Step } from "./scenario.ts";

/** The units that are active or starting, each with the revision of its process, if it has had one. */
export type Running = ReadonlyMap<string, string>;

export interface Outcome extends Result {
  /** The lines that the processes logged during the step: a unit and an event. */
  readonly events: readonly string[];
  readonly running: Running;
}

/** One step of a scenario under both managers. */
export interface Trial {
  readonly scenario: Scenario;
  readonly step: Step;
  readonly earlier: readonly Trial[];
  /** What ran before the step under systemd. */
  readonly before: Running;
  /** False if an earlier difference had left other units running under Flotilla. */
  readonly isComparable: boolean;
  /** The cluster's units before the step, by their names in the scenario. */
  readonly units: ReadonlyMap<string, Pick<UnitView, "desired" | "isExclusive">>;
  readonly systemd: Outcome;
  readonly flotilla: Outcome;
}

export type Difference =
  | { readonly kind: "status" }
  | { readonly kind: "unit"; readonly unit: string }
  | { readonly kind: "order"; readonly unit: string; readonly after: string };

const unitOf = (event: string): string => event.slice(0, event.indexOf(" "));

export const eventsOf = ({ events }: Outcome, ...units: string[]): string[] =>
  events.filter((event) => units.includes(unitOf(event)));

export const areSame = (one: Running, other: Running): boolean =>
  one.size === other.size && [...one].every(([unit, revision]) => other.get(unit) === revision);

const unitsOf = (...outcomes: Outcome[]): string[] => [
  ...new Set(outcomes.flatMap(({ events, running }) => [...events.map(unitOf), ...running.keys()])),
];

export const differingUnits = (one: Outcome, other: Outcome): string[] =>
  unitsOf(one, other).filter(
    (unit) =>
      eventsOf(one, unit).join() !== eventsOf(other, unit).join() ||
      one.running.has(unit) !== other.running.has(unit),
  );

export function differencesOf({ scenario, step, isComparable, systemd, flotilla }: Trial): Difference[] {
  if (!isComparable) {
    return [];
  }

  const isLogDifferent = (...names: string[]): boolean =>
    eventsOf(systemd, ...names).join() !== eventsOf(flotilla, ...names).join();

  // systemctl sends each unit in a transaction of its own, so the order of several restarts depends on timing.
  const isRace = /^(release|restart) \S+ \S/.test(step);

  const isOrdered = (unit: string, after: string): boolean =>
    namedBy(scenario, unit, "After").includes(after) || namedBy(scenario, after, "Before").includes(unit);

  const different = differingUnits(systemd, flotilla);
  const same = unitsOf(systemd, flotilla).filter((unit) => !different.includes(unit));

  return [
    ...(systemd.isSuccess === flotilla.isSuccess ? [] : [{ kind: "status" } as const]),
    ...different.map((unit) => ({ kind: "unit", unit }) as const),
    ...same.flatMap((unit) =>
      same
        .filter((after) => !isRace && isOrdered(unit, after) && isLogDifferent(unit, after))
        .map((after) => ({ kind: "order", unit, after }) as const),
    ),
  ];
}

/** A reason to accept a difference. */
export interface Exception<T> {
  /** The name under which it is listed. */
  readonly row: string;
  /** Absent if no scenario shows the difference, for example because it needs a second machine. */
  readonly explains?: (trial: T, difference: Difference) => boolean;
}

export interface Verdict {
  /** The rows that explain differences of the trial. */
  readonly rows: readonly string[];
  readonly unexplained: readonly Difference[];
}

export function judgeBy<T>(
  exceptions: readonly Exception<T>[],
  trial: T,
  differences: readonly Difference[],
): Verdict {
  const rows = differences.map(
    (difference) => exceptions.find(({ explains }) => explains?.(trial, difference))?.row,
  );

  return {
    rows: [...new Set(rows.filter((row) => row !== undefined))],
    unexplained: differences.filter((_, index) => rows[index] === undefined),
  };
}
