// The differences from systemd that the oracle accepts. Each entry is one row of docs/reference/systemd-differences.md.
// A rule is as narrow as its row: it looks at the situation that the row describes, and at what Flotilla did in it.
import {
  type Difference,
  differencesOf,
  type Exception,
  eventsOf,
  judgeBy,
  type Trial,
  type Verdict,
} from "./compare.ts";
import { namedBy, parseStep, REQUIREMENTS, reachedFrom, STARTS } from "./scenario.ts";

function commandOf({ step }: Trial): { verb: string; words: string[] } {
  return parseStep(step.replace(/^leader /, ""));
}

/** The units that are launched once the step's command is accepted. */
function launchedUnits(trial: Trial): string[] {
  const { verb, words } = commandOf(trial);
  const launched = [...trial.units].filter(([, { desired }]) => desired === "launched").map(([name]) => name);

  if (verb === "stop") {
    return launched.filter((name) => !words.includes(name));
  }

  return ["start", "restart", "replace", "deploy"].includes(verb) ? [...launched, ...words] : launched;
}

const isUsed = (trial: Trial, name: string, options: readonly string[]): boolean =>
  launchedUnits(trial).some((user) => reachedFrom(trial.scenario, user, options).has(name));

const isExclusive = ({ units }: Trial, name: string): boolean => units.get(name)?.isExclusive === true;

const isUntouched = ({ flotilla, before }: Trial, name: string): boolean =>
  eventsOf(flotilla, name).length === 0 && flotilla.running.has(name) === before.has(name);

const hasOnlyStopped = ({ flotilla }: Trial, name: string): boolean =>
  !flotilla.running.has(name) && eventsOf(flotilla, name).every((event) => event.endsWith(" SIGTERM"));

const isRefusedStop = (trial: Trial): boolean =>
  commandOf(trial).verb === "stop" &&
  !trial.flotilla.isSuccess &&
  commandOf(trial).words.some((name) => isUsed(trial, name, REQUIREMENTS));

function explainsRequiredStop(trial: Trial, difference: Difference): boolean {
  if (isRefusedStop(trial)) {
    return difference.kind === "status" || isUntouched(trial, difference.unit);
  }

  // A loaded unit that is down, such as a job that has ended, has nothing to stop, and the command succeeds.
  const { verb, words } = commandOf(trial);

  const isIdle = (name: string): boolean =>
    !trial.before.has(name) && trial.units.get(name)?.desired === "loaded";

  if (verb === "stop" && words.some((name) => isIdle(name) && isUsed(trial, name, REQUIREMENTS))) {
    return difference.kind === "unit" && isUntouched(trial, difference.unit);
  }

  // The stop that was refused earlier takes effect now.
  return (
    difference.kind === "unit" &&
    hasOnlyStopped(trial, difference.unit) &&
    !isUsed(trial, difference.unit, REQUIREMENTS) &&
    trial.earlier.some(
      (earlier) => isRefusedStop(earlier) && commandOf(earlier).words.includes(difference.unit),
    )
  );
}

const lacksRequirement = ({ systemd }: Trial): boolean => systemd.output.includes("A dependency job for");

const explainsRepeatedStart = (trial: Trial, difference: Difference): boolean =>
  lacksRequirement(trial) &&
  difference.kind === "unit" &&
  eventsOf(trial.flotilla, difference.unit)
    .join()
    .startsWith(eventsOf(trial.systemd, difference.unit).join());

/** The start has its usual consequences, so it explains any difference. */
function explainsStartByRelease(trial: Trial): boolean {
  const { verb, words } = commandOf(trial);

  const isConcerned = (name: string): boolean =>
    words.some((released) => reachedFrom(trial.scenario, name, REQUIREMENTS).has(released));

  const down = launchedUnits(trial).filter((name) => !trial.before.has(name) && isConcerned(name));

  // systemd also starts the units that the command names.
  return verb === "release"
    ? down.length > 0
    : ["start", "restart", "replace"].includes(verb) && down.some((name) => !words.includes(name));
}

/** The run has its usual consequences, so it explains any difference. */
function explainsJobRelease(trial: Trial): boolean {
  const { verb, words } = commandOf(trial);

  const isEndedJob = (name: string): boolean =>
    namedBy(trial.scenario, name, "Type").includes("oneshot") && !trial.before.has(name);

  return verb === "release" && words.some((name) => isEndedJob(name) && isUsed(trial, name, REQUIREMENTS));
}

const explainsApplyStatus = (trial: Trial, { kind }: Difference): boolean =>
  kind === "status" &&
  commandOf(trial).verb === "release" &&
  !trial.flotilla.isSuccess &&
  /^down /m.test(trial.flotilla.output) &&
  launchedUnits(trial).some((name) => !trial.systemd.running.has(name));

function explainsLastingStop(trial: Trial, difference: Difference): boolean {
  const { verb, words } = commandOf(trial);

  return (
    verb === "stop" &&
    difference.kind === "unit" &&
    words.includes(difference.unit) &&
    isExclusive(trial, difference.unit) &&
    hasOnlyStopped(trial, difference.unit)
  );
}

/** The command, or the unit that ran it, fails as well. */
const explainsRefusedStart = (trial: Trial, difference: Difference): boolean =>
  explainsLastingStop(trial, difference) ||
  [...trial.units.keys()].some(
    (name) =>
      isExclusive(trial, name) &&
      !isUsed(trial, name, STARTS) &&
      eventsOf(trial.systemd, name).length > 0 &&
      !trial.before.has(name) &&
      isUntouched(trial, name),
  );

/** Units that only a stop reaches are restarted too. */
function explainsRestartByStop(trial: Trial, difference: Difference): boolean {
  const { scenario, flotilla, before } = trial;

  const isRestarted = (name: string): boolean =>
    before.has(name) &&
    flotilla.running.has(name) &&
    /^\S+ SIGTERM,\S+ start \d+$/.test(eventsOf(flotilla, name).join());

  const stopsWith = (name: string, other: string): boolean =>
    namedBy(scenario, other, "PropagatesStopTo").includes(name) ||
    namedBy(scenario, name, "StopPropagatedFrom").includes(other) ||
    namedBy(scenario, name, "StopWhenUnneeded").includes("yes");

  const { verb, words } = commandOf(trial);

  const refusesStart = (name: string): boolean =>
    words.includes(name) &&
    isExclusive(trial, name) &&
    namedBy(scenario, name, "RefuseManualStart").includes("yes");

  if (verb === "release" && difference.kind === "unit" && refusesStart(difference.unit)) {
    return !flotilla.isSuccess && hasOnlyStopped(trial, difference.unit);
  }

  const isOnlyStarted = (name: string): boolean => isExclusive(trial, name) && !before.has(name);
  if (["restart", "replace"].includes(verb) && words.some(isOnlyStarted)) {
    // Only the stop of the dependent may be late. It must still start last.
    if (difference.kind === "order") {
      const { unit, after } = difference;
      const startsLast = eventsOf(flotilla, unit, after).at(-1)?.startsWith(`${unit} start `) === true;
      return isOnlyStarted(after) && !isExclusive(trial, unit) && isRestarted(unit) && startsLast;
    }

    return (
      difference.kind === "unit" &&
      isUntouched(trial, difference.unit) &&
      words.some((name) => namedBy(scenario, difference.unit, "PartOf").includes(name))
    );
  }

  return (
    difference.kind === "unit" &&
    isRestarted(difference.unit) &&
    [...before.keys()].some(
      (other) => isExclusive(trial, other) && isRestarted(other) && stopsWith(difference.unit, other),
    )
  );
}

/** The units that require it stop with it. */
function explainsUnusedStop(trial: Trial, difference: Difference): boolean {
  const { verb, words } = commandOf(trial);

  const servesStoppedUnit = (name: string): boolean =>
    verb === "stop" &&
    !isUsed(trial, name, REQUIREMENTS) &&
    words.some((stopped) => stopped !== name && reachedFrom(trial.scenario, stopped, REQUIREMENTS).has(name));

  const isUnused = (name: string): boolean =>
    (isExclusive(trial, name) || name.endsWith(".mount")) &&
    (!isUsed(trial, name, STARTS) || servesStoppedUnit(name)) &&
    hasOnlyStopped(trial, name);

  return (
    difference.kind === "unit" &&
    hasOnlyStopped(trial, difference.unit) &&
    [...reachedFrom(trial.scenario, difference.unit, [...REQUIREMENTS, "PartOf"])].some(isUnused)
  );
}

function explainsDeparture(trial: Trial, difference: Difference): boolean {
  const { verb, words } = commandOf(trial);
  const isPulledInBy = (user: string): boolean =>
    difference.kind === "unit" && reachedFrom(trial.scenario, user, STARTS).has(difference.unit);

  return (
    ["unload", "destroy"].includes(verb) &&
    difference.kind === "unit" &&
    hasOnlyStopped(trial, difference.unit) &&
    words.some(isPulledInBy) &&
    !launchedUnits(trial).some((name) => !words.includes(name) && isPulledInBy(name))
  );
}

/** systemd's run of the job may also start its handlers, or fail the command. */
function explainsSecondStart(trial: Trial, difference: Difference): boolean {
  const { scenario, before, systemd } = trial;
  const { verb, words } = commandOf(trial);

  const skipped = words
    .filter((name) => verb === "start" && before.has(name) && !name.endsWith(".target"))
    .flatMap((name) => [...reachedFrom(scenario, name, STARTS)])
    .filter((name) => namedBy(scenario, name, "Type").includes("oneshot"))
    .filter((name) => !namedBy(scenario, name, "RemainAfterExit").includes("yes"))
    .filter((name) => isUntouched(trial, name) && eventsOf(systemd, name).length > 0);

  return difference.kind === "status"
    ? skipped.length > 0 && lacksRequirement(trial)
    : isUntouched(trial, difference.unit) &&
        skipped.some((job) => reachedFrom(scenario, job, STARTS).has(difference.unit));
}

function explainsImplicitInstance(trial: Trial, difference: Difference): boolean {
  const { scenario, units, flotilla } = trial;
  const { verb, words } = commandOf(trial);
  const isImplicit = (name: string): boolean => /@[^.]/.test(name) && !units.has(name);

  if (["stop", "restart"].includes(verb) && words.some(isImplicit)) {
    return !flotilla.isSuccess && (difference.kind === "status" || isUntouched(trial, difference.unit));
  }

  // Such an instance does not start, and a unit that requires it or has it as its handler does not either.
  const isExclusiveInstance = (name: string): boolean =>
    isImplicit(name) &&
    !words.includes(name) &&
    (namedBy(scenario, name, "Exclusive").includes("yes") ||
      [...units.keys()].some(
        (other) => isExclusive(trial, other) && namedBy(scenario, other, ...REQUIREMENTS).includes(name),
      ));

  const lacksInstance = (name: string): boolean =>
    [...reachedFrom(scenario, name, [...REQUIREMENTS, "OnFailure", "OnSuccess"])].some(isExclusiveInstance) &&
    isUntouched(trial, name);

  return difference.kind === "status" ? words.some(lacksInstance) : lacksInstance(difference.unit);
}

export const exceptions: readonly Exception<Trial>[] = [
  { row: "`stop` of a required unit", explains: explainsRequiredStop },
  { row: "`restart` of a unit that is not loaded" },
  { row: "Start with a failed requirement", explains: explainsRepeatedStart },
  { row: "Start of a running unit", explains: explainsSecondStart },
  { row: "Release of a launched unit that is down", explains: explainsStartByRelease },
  { row: "Release of a required job", explains: explainsJobRelease },
  { row: "Release of a running job" },
  { row: "Status of `apply`", explains: explainsApplyStatus },
  { row: "Failed release" },
  { row: "Start of an exclusive unit", explains: explainsRefusedStart },
  { row: "Restart of an exclusive unit", explains: explainsRestartByStop },
  { row: "Unused exclusive unit or mount", explains: explainsUnusedStop },
  { row: "Unit that leaves a machine", explains: explainsDeparture },
  { row: "Lease" },
  { row: "`Slice=`, `KillMode=`, `SendSIGKILL=`, `LazyUnmount=`" },
  { row: "Login sessions" },
  { row: "Instances of a submitted template", explains: explainsImplicitInstance },
  { row: "`Wants=`, `OnFailure=`, `After=` and other weak relations" },
  { row: "Boot" },
  { row: "`[Install]`" },
  { row: "Jobs and timers" },
  { row: "Names and types" },
];

export const judge = (trial: Trial): Verdict => judgeBy(exceptions, trial, differencesOf(trial));

export const isUnexplained = (trial: Trial): boolean => judge(trial).unexplained.length > 0;

/**
 * Whether no later step can be compared. After a failed release Flotilla may have the former revision, and it repeats a start
 * at times of its own.
 */
export const endsComparison = (trial: Trial): boolean =>
  lacksRequirement(trial) ||
  (["release", "replace"].includes(commandOf(trial).verb) && !trial.flotilla.isSuccess);
