// Questions about a step and the steps before it, which several reasons in changes.ts ask. A unit is named with its
// machine, as in `m1/a.service`, and a name is without it.
import { eventsOf } from "../compare.ts";
import { namedBy, parseStep, REQUIREMENTS, reachedFrom, type Scenario, STARTS } from "../scenario.ts";
import { parsePlaced, type Trial } from "./judge.ts";

export const PULLS = [...REQUIREMENTS, "Wants", "Upholds"];

export const isJob = (scenario: Scenario, name: string): boolean =>
  namedBy(scenario, name, "Type").includes("oneshot") &&
  namedBy(scenario, name, "RemainAfterExit").length === 0;

export const namesOf = ({ units, hostUnits }: Scenario): string[] => Object.keys({ ...units, ...hostUnits });

/** The unit that the step names last. */
export const subjectOf = ({ step }: Trial): string => parseStep(step).words.at(-1) ?? "";

/** The unit of this name on the machine of `unit`. */
export const beside = (unit: string, name: string): string => `${parsePlaced(unit).machine}/${name}`;

export const ranBefore = ({ previous }: Trial, unit: string): boolean =>
  previous?.candidate.running.has(unit) === true;

/** The latest step that passes the test, from this one backwards. */
export const findLast = (trial: Trial | undefined, test: (trial: Trial) => boolean): Trial | undefined =>
  trial === undefined || test(trial) ? trial : findLast(trial.previous, test);

/** Whether `user` names `name` in one of these options, directly or through other units. */
export const leadsTo = (
  scenario: Scenario,
  user: string,
  options: readonly string[],
  name: string,
): boolean => user !== name && reachedFrom(scenario, user, options).has(name);

/** Whether the unit ran with both releases, and only this one has stopped it. */
export function isStoppedOnlyBy(side: "reference" | "candidate", trial: Trial, unit: string): boolean {
  const other = trial[side === "reference" ? "candidate" : "reference"];

  return (
    trial.previous?.[side].running.has(unit) === true &&
    !trial[side].running.has(unit) &&
    eventsOf(trial[side], unit).every((event) => event.endsWith(" SIGTERM")) &&
    other.running.has(unit) &&
    eventsOf(other, unit).length === 0
  );
}

/** Whether the unit has a purpose on its machine besides serving a launched unit, so that it must outlast that unit. */
export function hasOwnPurpose(trial: Trial, unit: string): boolean {
  const { scenario } = trial;
  const { name } = parsePlaced(unit);
  const start = findLast(trial.previous, (earlier) => !ranBefore(earlier, unit));

  const isOwnersUnit = Object.keys(scenario.hostUnits ?? {}).some(
    (own) => ranBefore(trial, beside(unit, own)) && reachedFrom(scenario, own, PULLS).has(name),
  );

  const isPage = namesOf(scenario).some((user) => namedBy(scenario, user, "OnFailure").includes(name));
  const cameFirst = start !== undefined && parseStep(start.step).verb === "systemctl";
  return isOwnersUnit || isPage || cameFirst;
}

/** Whether a unit had pulled this one in, and the candidate leaves it without a purpose. */
export function isUnused(trial: Trial, unit: string): boolean {
  const { scenario, candidate } = trial;
  const { name } = parsePlaced(unit);
  const users = namesOf(scenario).filter((user) => namedBy(scenario, user, ...STARTS).includes(name));

  return (
    users.length > 0 &&
    !users.some(
      (user) => candidate.running.has(beside(unit, user)) && leadsTo(scenario, user, PULLS, name),
    ) &&
    candidate.desired[name] !== "launched" &&
    !hasOwnPurpose(trial, unit)
  );
}
