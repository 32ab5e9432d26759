// Compares what two releases did with one deployment: the exit statuses, what runs where, and what started or ended there.
import { type Difference, differingUnits, type Exception, eventsOf, judgeBy } from "../compare.ts";
import type { JudgedStep, Report } from "../report.ts";
import {
  namedBy,
  parseStep,
  REQUIREMENTS,
  reachedFrom,
  type Scenario,
  STARTS,
  type Step,
} from "../scenario.ts";
import type { Observation, Play } from "./recording.ts";

interface Sides {
  readonly reference: Observation;
  readonly candidate: Observation;
}

/** One step of a deployment under both releases. */
export interface Trial extends Sides {
  readonly scenario: Scenario;
  readonly step: Step;
  readonly previous: Trial | undefined;
}

/** Splits a name such as `m1/a.service`. */
export function parsePlaced(placed: string): { machine: string; name: string } {
  const [machine = "", name = ""] = placed.split("/");
  return { machine, name };
}

const isGlobal = (scenario: Scenario, unit: string): boolean =>
  namedBy(scenario, parsePlaced(unit).name, "Global").length > 0;

/** Launched units start in separate transactions, so how often they pull in a job depends on timing. */
const withoutRepetitions = (observation: Observation): Observation => ({
  ...observation,
  events: [...new Set(observation.events)],
});

/** Whether, with the candidate, another unit that wants or requires this one runs on its machine. */
function isPulledIn({ scenario, candidate }: Trial, unit: string): boolean {
  const { machine, name } = parsePlaced(unit);

  return Object.keys(scenario.units).some(
    (user) =>
      candidate.running.has(`${machine}/${user}`) &&
      namedBy(scenario, user, ...REQUIREMENTS, "Wants", "Upholds").includes(name),
  );
}

/** Whether the unit differs only because it ran with one release before the step. That has been judged. */
function isCarriedOver(trial: Trial, unit: string): boolean {
  const { reference, candidate, previous } = trial;
  if (previous?.reference.running.has(unit) === previous?.candidate.running.has(unit)) {
    return false;
  }

  const isUntouched = (side: keyof Sides): boolean =>
    eventsOf(trial[side], unit).length === 0 &&
    trial[side].running.has(unit) === previous?.[side].running.has(unit);

  const hasCaughtUp = reference.running.has(unit) === candidate.running.has(unit);
  const isMissed = !candidate.running.has(unit) && isPulledIn(trial, unit);
  return hasCaughtUp || (isUntouched("reference") && isUntouched("candidate") && !isMissed);
}

export const isDeparture = ({ step }: Trial): boolean =>
  ["move", "drain", "unload", "destroy"].includes(parseStep(step).verb);

/** The stop of a group triggers its OnSuccess= handlers while they are being removed, so they may or may not run. */
function isRacingHandler(trial: Trial, unit: string): boolean {
  const { scenario, reference, candidate } = trial;
  const { machine, name } = parsePlaced(unit);

  const hasTriggeredIt = (owner: string): boolean =>
    namedBy(scenario, owner, "OnSuccess").includes(name) &&
    candidate.events.includes(`${machine}/${owner} SIGTERM`);

  return (
    isDeparture(trial) &&
    !isGlobal(scenario, unit) &&
    reference.running.has(unit) === candidate.running.has(unit) &&
    Object.keys(scenario.units).some(hasTriggeredIt)
  );
}

/** The start of a `cycle` may overtake some of its stops. The same units must run afterwards nevertheless. */
function isRacingCycle({ scenario, step, reference, candidate }: Trial, unit: string): boolean {
  const { verb, words } = parseStep(step);

  const isConcerned = (user: string): boolean =>
    reachedFrom(scenario, user, REQUIREMENTS).has(words[0]!) &&
    reachedFrom(scenario, user, STARTS).has(parsePlaced(unit).name);

  return (
    verb === "cycle" &&
    reference.events.length > 0 &&
    reference.running.has(unit) === candidate.running.has(unit) &&
    Object.keys(scenario.units).some(isConcerned)
  );
}

function differencesOf(trial: Trial): Difference[] {
  const { reference, candidate } = trial;
  const units = differingUnits(withoutRepetitions(reference), withoutRepetitions(candidate));

  return [
    ...(reference.status === candidate.status ? [] : [{ kind: "status" } as const]),
    ...units
      .filter(
        (unit) => !isCarriedOver(trial, unit) && !isRacingHandler(trial, unit) && !isRacingCycle(trial, unit),
      )
      .map((unit) => ({ kind: "unit", unit }) as const),
  ];
}

/** Whether the same units ran before the step. Global units pull in nothing, so they may differ. */
function isComparable({ scenario, previous }: Trial): boolean {
  const placedUnits = (observation: Observation | undefined): string =>
    [...(observation?.running.keys() ?? [])].filter((unit) => !isGlobal(scenario, unit)).join();

  return placedUnits(previous?.reference) === placedUnits(previous?.candidate);
}

function judgeStep(changes: readonly Exception<Trial>[], trial: Trial): JudgedStep {
  const { step, reference, candidate } = trial;
  const outcomes = { reference, candidate };

  if (reference.isRestless || candidate.isRestless) {
    return {
      step,
      outcomes,
      verdict: { rows: [], unexplained: [{ kind: "unit", unit: "units that never rest" }] },
    };
  }

  return {
    step,
    outcomes,
    verdict: isComparable(trial) ? judgeBy(changes, trial, differencesOf(trial)) : undefined,
  };
}

export function comparePlays(changes: readonly Exception<Trial>[], one: Play, other: Play): Report {
  const scenario = one.deployment;
  const trials: Trial[] = [];

  for (const [index, step] of scenario.steps.entries()) {
    const [reference, candidate] = [one.observations[index], other.observations[index]];
    if (reference && candidate) {
      trials.push({ scenario, step, reference, candidate, previous: trials.at(-1) });
    }
  }

  const settings = { "flotilla.toml": `load = ${JSON.stringify(scenario.loaded)}` };

  return {
    scenario: { ...scenario, units: { ...scenario.units, ...settings } },
    steps: trials.map((trial) => judgeStep(changes, trial)),
  };
}
