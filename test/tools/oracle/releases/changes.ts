// The intended differences from an earlier release. Each needs a line in the changelog, and its rule is as narrow as that line.
import { type Difference, type Exception, eventsOf } from "../compare.ts";
import { namedBy, parseStep, reachedFrom, type Scenario, STARTS } from "../scenario.ts";
import { isDeparture, isPulledIn, parsePlaced, type Trial } from "./judge.ts";

const isJob = (scenario: Scenario, name: string): boolean =>
  namedBy(scenario, name, "Type").includes("oneshot") &&
  namedBy(scenario, name, "RemainAfterExit").length === 0;

/** The application has its usual consequences: what it pulls in runs too, and it starts again on another machine. */
function explainsLaunchedApplication({ scenario, reference, candidate }: Trial, unit: string): boolean {
  const { machine, name } = parsePlaced(unit);

  const applications = Object.keys(scenario.units)
    .filter((each) => isJob(scenario, each))
    .flatMap((job) => namedBy(scenario, job, "OnSuccess"))
    .filter((each) => reference.desired[each] === "loaded" && candidate.desired[each] === "launched");

  return (
    (candidate.running.has(unit) || isJob(scenario, name)) &&
    applications.some(
      (each) => candidate.running.has(`${machine}/${each}`) && reachedFrom(scenario, each, STARTS).has(name),
    )
  );
}

function explainsDeparture(trial: Trial, unit: string): boolean {
  const { reference, candidate, previous } = trial;
  const isUnused = candidate.desired[parsePlaced(unit).name] !== "launched" && !isPulledIn(trial, unit);

  return (
    isDeparture(trial) &&
    isUnused &&
    previous?.candidate.running.has(unit) === true &&
    reference.running.has(unit) &&
    !candidate.running.has(unit) &&
    eventsOf(candidate, unit).every((event) => event.endsWith(" SIGTERM"))
  );
}

function explainsSecondStart({ scenario, step, candidate, previous }: Trial, unit: string): boolean {
  const { verb, words } = parseStep(step);
  const { machine, name } = parsePlaced(unit);

  const isRunningUser = (user: string): boolean =>
    previous?.candidate.running.has(`${machine}/${user}`) === true &&
    reachedFrom(scenario, user, STARTS).has(name);

  return (
    verb === "start" &&
    words.some(isRunningUser) &&
    isJob(scenario, name) &&
    eventsOf(candidate, unit).length === 0
  );
}

const explainsRefusedUnload = ({ step, reference, candidate }: Trial, { kind }: Difference): boolean =>
  kind === "status" &&
  parseStep(step).verb === "unload" &&
  reference.output.includes("is not inactive after") &&
  candidate.output.includes("stays loaded for");

const ofUnit =
  (explains: (trial: Trial, unit: string) => boolean) =>
  (trial: Trial, difference: Difference): boolean =>
    difference.kind === "unit" && explains(trial, difference.unit);

/** By the commit of the reference, so that a reason expires with the next release. */
const changes: Readonly<Record<string, readonly Exception<Trial>[]>> = {
  b14e1eca: [
    { row: "A second `start` does not repeat a finished job", explains: ofUnit(explainsSecondStart) },
    { row: "What a unit has pulled in leaves a machine with it", explains: ofUnit(explainsDeparture) },
    {
      row: "`apply` launches an application that a job starts",
      explains: ofUnit(explainsLaunchedApplication),
    },
    { row: "`unload` of an activated unit fails instead of timing out", explains: explainsRefusedUnload },
  ],
};

export const changesSince = (commit = ""): readonly Exception<Trial>[] => changes[commit.slice(0, 8)] ?? [];
