// The intended differences from an earlier release. Each needs a line in the changelog, and a part of the rule on meanings
// that allows it. Its test is as narrow as that line, so that it hides no other difference.
import { type Difference, type Exception, eventsOf } from "../compare.ts";
import { namedBy, REQUIREMENTS, reachedFrom, STARTS } from "../scenario.ts";
import {
  beside,
  findLast,
  hasOwnPurpose,
  isJob,
  isStoppedOnlyBy,
  isUnused,
  leadsTo,
  namesOf,
  PULLS,
  ranBefore,
  subjectOf,
} from "./history.ts";
import { isDeparture, parsePlaced, type Trial } from "./judge.ts";

const FALSE_SUCCESS = "a false success or a loss of data is corrected";
const UNTOUCHED = "a command no longer fails for something that it did not touch";
const SETTLED = "scripts for 0.11.0 and 0.12.0 cannot both work, so 0.12.0 stays";

type Rule = typeof FALSE_SUCCESS | typeof UNTOUCHED | typeof SETTLED;
type Reason = Exception<Trial>;
type UnitTest = (trial: Trial, unit: string) => boolean;

/** A reason why a unit starts, ends or runs with only one release. */
const ofUnit = (text: string, rule: Rule, explains: UnitTest): Reason => ({
  row: `${text}: ${rule}`,
  explains: (trial, difference: Difference) => difference.kind === "unit" && explains(trial, difference.unit),
});

/** A reason why the exit status changes from one value to another. */
const ofStatus = (
  text: string,
  rule: Rule,
  [from, to]: number[],
  explains: (trial: Trial) => boolean,
): Reason => ({
  row: `${text}: ${rule}`,
  explains: (trial, { kind }) =>
    kind === "status" && trial.reference.status === from && trial.candidate.status === to && explains(trial),
});

const hasStep = ({ step }: Trial, pattern: RegExp): boolean => pattern.test(step);

const START = /^(start|put launched|post launched) /;
const STOP_BY_API = /^(put|post) loaded /;
const RELEASE = /^(replace|release) /;

/** Also explains an OnSuccess= job of a unit that this test accepts, if the candidate's stop of that unit has triggered it. */
const orItsHandler =
  (explains: UnitTest): UnitTest =>
  (trial, unit) => {
    const { name } = parsePlaced(unit);

    const hasTriggeredIt = (owner: string): boolean =>
      namedBy(trial.scenario, owner, "OnSuccess").includes(name) &&
      trial.candidate.events.includes(`${beside(unit, owner)} SIGTERM`) &&
      explains(trial, beside(unit, owner));

    return (
      explains(trial, unit) ||
      (isJob(trial.scenario, name) &&
        eventsOf(trial.reference, unit).length === 0 &&
        namesOf(trial.scenario).some(hasTriggeredIt))
    );
  };

/** Whether the step starts a running unit of this type, which pulls in the job. */
function isJobOfSecondStart(trial: Trial, unit: string, type: string): boolean {
  const { name } = parsePlaced(unit);
  const user = subjectOf(trial);

  return (
    hasStep(trial, START) &&
    user.endsWith(type) &&
    ranBefore(trial, beside(unit, user)) &&
    leadsTo(trial.scenario, user, PULLS, name) &&
    isJob(trial.scenario, name)
  );
}

const isSkippedJob: UnitTest = (trial, unit) =>
  isJobOfSecondStart(trial, unit, ".service") && eventsOf(trial.candidate, unit).length === 0;

const isRepeatedJob: UnitTest = (trial, unit) =>
  isJobOfSecondStart(trial, unit, ".target") && eventsOf(trial.reference, unit).length === 0;

const hasLeftWithUser: UnitTest = (trial, unit) =>
  isDeparture(trial) && isStoppedOnlyBy("candidate", trial, unit) && isUnused(trial, unit);

/** The units that the step names, and with fleet's API also those that require them. */
function stoppedByRequest(trial: Trial): string[] {
  const { scenario } = trial;
  const subject = subjectOf(trial);
  const users = namesOf(scenario).filter((user) => leadsTo(scenario, user, REQUIREMENTS, subject));

  return hasStep(trial, /^post /) ? [subject] : [subject, ...users];
}

const hasStoppedWithUser: UnitTest = (trial, unit) =>
  hasStep(trial, STOP_BY_API) &&
  stoppedByRequest(trial).some((user) => leadsTo(trial.scenario, user, PULLS, parsePlaced(unit).name)) &&
  isStoppedOnlyBy("candidate", trial, unit) &&
  isUnused(trial, unit);

const hasStoppedWithRequirement: UnitTest = (trial, unit) =>
  hasStep(trial, /^put loaded /) &&
  stoppedByRequest(trial).includes(parsePlaced(unit).name) &&
  isStoppedOnlyBy("candidate", trial, unit);

/** The same units must run afterwards. */
const hasRestartedInCycle: UnitTest = (trial, unit) =>
  hasStep(trial, /^cycle /) &&
  stoppedByRequest(trial).some((user) =>
    reachedFrom(trial.scenario, user, PULLS).has(parsePlaced(unit).name),
  ) &&
  eventsOf(trial.reference, unit).length === 0 &&
  trial.reference.running.has(unit) === trial.candidate.running.has(unit);

/** The units that a job names as its handlers. */
const handlersOfJobs = ({ scenario }: Trial): string[] =>
  namesOf(scenario)
    .filter((name) => isJob(scenario, name))
    .flatMap((job) => namedBy(scenario, job, "OnSuccess", "OnFailure"));

/** The application has its usual consequences: what it pulls in runs too, and it starts again on another machine. */
const isOfNewApplication: UnitTest = (trial, unit) => {
  const { scenario, candidate } = trial;
  const { name } = parsePlaced(unit);

  const isNewlyLaunched = (application: string): boolean => {
    const isAhead = (at: Trial | undefined): boolean =>
      at?.reference.desired[application] === "loaded" && at.candidate.desired[application] === "launched";

    const first = findLast(trial, (at) => !isAhead(at.previous));
    return (
      isAhead(trial) && first?.step === "apply" && first.previous?.candidate.desired[application] !== "loaded"
    );
  };

  return (
    (candidate.running.has(unit) || isJob(scenario, name)) &&
    handlersOfJobs(trial)
      .filter(isNewlyLaunched)
      .some(
        (each) => candidate.running.has(beside(unit, each)) && reachedFrom(scenario, each, STARTS).has(name),
      )
  );
};

/** The launched services that require the released one, and are down after the step. */
function downDependents(trial: Trial): string[] {
  const { scenario, candidate } = trial;

  return namesOf(scenario)
    .filter((user) => leadsTo(scenario, user, REQUIREMENTS, subjectOf(trial)) && !isJob(scenario, user))
    .filter((user) => candidate.desired[user] === "launched")
    .map((user) => `m1/${user}`)
    .filter((unit) => !candidate.running.has(unit));
}

/** Whether a launched global unit has failed on m1, and still runs on another machine. */
const hasPartlyFailedGlobal = ({ scenario, candidate }: Trial, name: string): boolean =>
  namedBy(scenario, name, "Global").length > 0 &&
  candidate.desired[name] === "launched" &&
  !candidate.running.has(`m1/${name}`) &&
  [...candidate.running.keys()].some((unit) => parsePlaced(unit).name === name) &&
  candidate.output.includes(`unit ${name} failed on m1`);

const isInactive = (trial: Trial): boolean =>
  trial.previous?.reference.desired[subjectOf(trial)] === "inactive";

const stopOfInactive = ofStatus(
  "`stop` of a unit that is not loaded succeeds",
  UNTOUCHED,
  [1, 0],
  (trial) => hasStep(trial, /^stop /) && isInactive(trial),
);

const since0110: readonly Reason[] = [
  ofUnit("A second `start` of a service does not repeat a finished job", SETTLED, isSkippedJob),
  ofUnit("What ran only for a unit leaves a machine with it", SETTLED, orItsHandler(hasLeftWithUser)),
  ofUnit(
    "A stop through the API includes what ran only for the unit",
    SETTLED,
    orItsHandler(hasStoppedWithUser),
  ),
  ofUnit(
    "fleet's API stops a required unit, with its users",
    FALSE_SUCCESS,
    orItsHandler(hasStoppedWithRequirement),
  ),
  ofUnit(
    "fleet's API restarts a required unit, with its users",
    FALSE_SUCCESS,
    orItsHandler(hasRestartedInCycle),
  ),
  ofUnit("`apply` launches a new application that a job starts", SETTLED, isOfNewApplication),
  ofStatus(
    "`unload` of a loaded unit that a target or timer keeps fails instead of timing out",
    SETTLED,
    [6, 1],
    (trial) => hasStep(trial, /^unload /) && trial.candidate.output.includes("stays loaded for"),
  ),
  ofStatus(
    "`apply` fails if a global unit has failed on some machines",
    FALSE_SUCCESS,
    [0, 1],
    (trial) =>
      hasStep(trial, /^apply$/) && namesOf(trial.scenario).some((name) => hasPartlyFailedGlobal(trial, name)),
  ),
  ofStatus(
    "A release fails if a running dependent does not come back",
    FALSE_SUCCESS,
    [0, 1],
    (trial) => hasStep(trial, RELEASE) && downDependents(trial).some((unit) => ranBefore(trial, unit)),
  ),
  ofStatus("`ready` fails for an unknown name, or if no pattern matches", FALSE_SUCCESS, [0, 1], (trial) =>
    hasStep(trial, /^ready .*( new\.service|--unit \S+new\*)$/),
  ),
  stopOfInactive,
];

const staysLoaded: UnitTest = (trial, unit) => {
  const { scenario, reference, candidate, previous } = trial;

  // Only the candidate notes that a stop has interrupted a launched unit.
  const wasInterrupted = (handler: string): boolean => {
    const last = findLast(previous, (earlier) => earlier.candidate.desired[handler] === "launched");
    const isUpgraded = findLast(last, ({ step }) => step === "upgrade") !== undefined;
    return (
      isUpgraded && [...last!.candidate.running.keys()].some((each) => parsePlaced(each).name === handler)
    );
  };

  const isKept = (handler: string): boolean =>
    !wasInterrupted(handler) &&
    previous?.candidate.desired[handler] === "loaded" &&
    candidate.desired[handler] === "loaded" &&
    reference.desired[handler] === "launched" &&
    reachedFrom(scenario, handler, PULLS).has(parsePlaced(unit).name);

  return (
    hasStep(trial, /^apply$/) && eventsOf(candidate, unit).length === 0 && handlersOfJobs(trial).some(isKept)
  );
};

const staysForOthers: UnitTest = (trial, unit) =>
  (isDeparture(trial) || hasStep(trial, STOP_BY_API)) &&
  isStoppedOnlyBy("reference", trial, unit) &&
  hasOwnPurpose(trial, unit);

/** Only what ran before may return. */
const returnsInCycle: UnitTest = (trial, unit) => {
  const { scenario, reference, candidate } = trial;
  const { name } = parsePlaced(unit);

  return (
    hasStep(trial, /^cycle /) &&
    stoppedByRequest(trial).some((user) => reachedFrom(scenario, user, PULLS).has(name)) &&
    !reference.running.has(unit) &&
    (isJob(scenario, name) || (ranBefore(trial, unit) && candidate.running.has(unit)))
  );
};

const since0120: readonly Reason[] = [
  ofUnit("`apply` does not launch a handler that is loaded", FALSE_SUCCESS, staysLoaded),
  ofUnit("Every `start` of a target runs its jobs", FALSE_SUCCESS, isRepeatedJob),
  ofUnit("A pulled-in unit stays if it has another purpose", FALSE_SUCCESS, staysForOthers),
  ofUnit("The users of a unit return with it through fleet's API", FALSE_SUCCESS, returnsInCycle),
  ofStatus(
    "`apply` does not fail for an unchanged unit that is starting",
    UNTOUCHED,
    [6, 0],
    (trial) =>
      hasStep(trial, /^apply /) &&
      ranBefore(trial, "m1/slow.service") &&
      trial.reference.output.includes("unit slow.service is not launched"),
  ),
  ofStatus(
    "`unload` of a unit that was only submitted succeeds",
    UNTOUCHED,
    [1, 0],
    (trial) => hasStep(trial, /^unload /) && isInactive(trial),
  ),
  ofStatus("A release does not fail for a dependent that was down before", UNTOUCHED, [1, 0], (trial) => {
    const down = downDependents(trial);
    return hasStep(trial, /^replace /) && down.length > 0 && !down.some((unit) => ranBefore(trial, unit));
  }),
  ofStatus(
    "`rollout status --wait` succeeds before a first deployment",
    UNTOUCHED,
    [1, 0],
    (trial) => hasStep(trial, /^rollout status --wait /) && !(subjectOf(trial) in trial.candidate.desired),
  ),
  ofStatus("`ready` succeeds if one of several patterns matches nothing", UNTOUCHED, [1, 0], (trial) =>
    hasStep(trial, /^ready .*--unit \S+ \S+new\*$/),
  ),
  stopOfInactive,
];

/** By the commit of the reference, so that a reason expires with the next release. */
const changes: Readonly<Record<string, readonly Reason[]>> = { b14e1eca: since0110, "1eddae50": since0120 };

export const changesSince = (commit: string): readonly Reason[] => changes[commit.slice(0, 8)] ?? [];
