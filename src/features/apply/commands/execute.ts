// Carries out the plan of `apply`, one stage after another (stages.ts). A stage stops units, submits definitions,
// starts units, and waits for the result. After a failure, whatever depends on the failed unit is left as it is, and
// nothing is removed.

import type { SubmitAnswer, UnitView } from "../../../api/contract/unit.ts";
import { statusOn } from "../../../api/contract/unit-status.ts";
import { isRefusal } from "../../../cli/exit.ts";
import { logProgress, tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import {
  describeWarning,
  submissionOf,
  type Warning,
  warningsIn,
  withText,
} from "../../../cli/units/resolve.ts";
import type { Goal } from "../../../cli/units/verdict.ts";
import { failuresAmong, type UnitFailure } from "../../../cli/units/wait.ts";
import { limitConcurrency } from "../../../util/concurrency.ts";
import { FlotillaError } from "../../../util/error.ts";
import { failuresOf, followRollout, rolloutFailed } from "../../rollouts/commands/follow.ts";
import type { RolloutView } from "../../rollouts/routes/hooks.ts";
import { describeEnd } from "./describe.ts";
import { type Change, compareDefinitions, type Plan } from "./plan.ts";
import { changesOf, divideStage, divideSteps, isRaised } from "./planned-requests.ts";
import { createReplacement, remove } from "./replacement.ts";
import { causesOf, nameOf, needsVerification, replacesProcess, type Stage, type Step } from "./stages.ts";
import { attempt, setStates } from "./unit-states.ts";

/** Maximum number of concurrent requests. */
const REQUESTS_MAX = 8;

/**
 * Executes the stages in order, and removes units at the end. After a failure, the dependents of the failed unit are not
 * changed, and nothing is removed, because the failed unit may have been meant as a replacement.
 */
export async function execute(
  session: Session,
  plan: Plan,
  stages: readonly Stage[],
  timeoutMs: number,
  shown: readonly Warning[] = [],
): Promise<void> {
  logProgress();
  const warn = createWarn(shown);
  const replacement = createReplacement(session, plan, timeoutMs);
  const failures: UnitFailure[] = [];
  const failed: StageResult["failed"][number][] = [];
  let causes: ReadonlyMap<string, string> = new Map();
  const isSound = ({ name }: Change) => !causes.has(name);
  const begun: Change[] = [];
  const done: Change[] = [];

  try {
    await replacement.begin();
    for (const stage of stages) {
      const steps = stage.filter(({ changes }) => changes.every(isSound));
      const changes = steps.flatMap((step) => step.changes);
      begun.push(...changes);

      const result = await executeStage(session, steps, timeoutMs, warn);
      failures.push(...result.failures);
      failed.push(...result.failed);

      const rolledBack = failed.flatMap(({ step }) => step.changes);
      causes = causesOf([...failures, ...rolledBack].map(nameOf), stages);
      done.push(...changes.filter((change) => isSound(change) && !plan.prerequisites.includes(change)));
      await expectOwnJobs(session, done.filter(isSound));
      await replacement.narrow(plan.changes.filter(isSound));
    }

    const rolled = stages.flat().flatMap((step) => step.rolled);

    // An accepted unit may have failed while others were changing. A rollout watches its own units.
    const accepted = done.filter((one) => needsVerification(one) && !rolled.includes(one)).map(nameOf);
    failures.push(...(await failuresAmong(session, accepted, hasFailed, timeoutMs)));
    await throwOnFailures(session, failures, timeoutMs);
    if (failed[0]) throw rolloutFailed(failed[0].rollout);
  } catch (error) {
    const reverted = failed
      .flatMap(({ rollout }) => rollout.steps)
      .flatMap(({ status, units }) => (status === "pending" ? [] : units));

    const isUntouched = (change: Change): boolean =>
      failed.some(({ step }) => step.changes.includes(change)) &&
      !reverted.includes(change.name) &&
      !failures.some(({ name }) => name === change.name);

    const left = plan.changes.filter((change) => !begun.includes(change) || isUntouched(change));
    const others = new Map([...causes].filter(([unit, cause]) => unit !== cause));
    for (const line of describeEnd(done, left, others, replacement.remaining())) tell(line);
    await replacement.undo(done, failures);
    throw error;
  }

  await remove(session, replacement.remaining(), timeoutMs);
}

/**
 * Commands other than apply need no admission, and neither do earlier clients. If one has replaced a migration, the success that
 * this apply has seen says nothing about its own revision.
 * @throws FlotillaError `apply-superseded`
 */
async function expectOwnJobs({ client }: Session, changes: readonly Change[]): Promise<void> {
  const jobs = changes.filter(({ local }) => local.unit.isOneshot);
  if (jobs.length === 0) return;

  const { units } = await client.units({ names: jobs.map(nameOf), text: true });
  const present = new Map(units.map((unit) => [unit.name, withText(unit)]));
  const replaced = jobs.find(({ name, local }) => compareDefinitions(local, present.get(name)) === "changed");
  if (replaced) {
    throw new FlotillaError("apply-superseded", `another command has replaced ${replaced.name}`, {
      hint: "flotillactl diff shows what differs now; run apply again to restore your revision",
    });
  }
}

interface StageResult {
  readonly failures: readonly UnitFailure[];
  /** The rollouts that were reverted or never began, each with its step. */
  readonly failed: readonly { readonly step: Step; readonly rollout: RolloutView }[];
}

type Warn = (answer: SubmitAnswer, changes: readonly Change[]) => void;

/** The review has shown the warnings already, unless the cluster has changed since or is too old for a dry run. */
function createWarn(shown: readonly Warning[]): Warn {
  const told = new Set(shown.map(describeWarning));
  return (answer, changes) => {
    for (const line of warningsIn(answer, changes).map(describeWarning)) {
      if (!told.has(line)) tell(line);
      told.add(line);
    }
  };
}

/** Stops units, then changes definitions, then starts units. Returns the failures. */
async function executeStage(
  session: Session,
  stage: Stage,
  timeoutMs: number,
  warn: Warn,
): Promise<StageResult> {
  const { lowered, plain, rolling } = divideStage(stage);
  await setStates(session, lowered, ({ desired }) => desired);
  await change(session, plain, warn);

  const begun: (RolloutView | null)[] = [];
  for (const { rolled } of rolling) {
    const answer = await session.client.call("POST /v1/rollouts", {
      body: { units: rolled.map(submissionOf) },
    });
    warn(answer, rolled);
    begun.push(answer.rollout);
  }

  const failures = await settle(session, changesOf(plain), timeoutMs);
  const failed: StageResult["failed"][number][] = [];
  for (const [index, step] of rolling.entries()) {
    const first = begun[index];
    const rollout = first && (await followRollout(session, first, timeoutMs));
    if (rollout?.status === "failed") {
      failed.push({ step, rollout });
      failures.push(...(await failuresOf(session, rollout, timeoutMs)));
      continue;
    }

    await change(session, [step], warn);
    failures.push(...(await settle(session, step.changes, timeoutMs)));
  }

  return { failures, failed };
}

/** Submits the definitions that are not rolled out, and then starts the units. */
async function change(session: Session, steps: Stage, warn: Warn): Promise<void> {
  const { submissions, started } = divideSteps(steps);

  const submit = async (group: readonly Change[]): Promise<void> =>
    warn(await session.client.submit({ units: group.map(submissionOf), replace: true }), group);

  const inTurn = limitConcurrency(REQUESTS_MAX);

  // A request may depend on an earlier one, as when it takes over a route. The dry run has checked them in order.
  const early = await Promise.all(
    submissions.map((group, index) =>
      inTurn(() => submit(group)).then(
        () => [],
        (error) => (index > 0 && isRefusal(error) ? [group] : Promise.reject(error)),
      ),
    ),
  );

  for (const group of early.flat()) await submit(group);
  await setStates(session, started, ({ desired }) => desired);
}

async function settle(
  session: Session,
  changes: readonly Change[],
  timeoutMs: number,
): Promise<UnitFailure[]> {
  // A unit that is not restarted may have failed long ago.
  const moved = changes.filter((one) => (one.contents !== "reworded" || isRaised(one)) && !one.isSpare);
  const goalOf = (change: Change): Goal => (replacesProcess(change) ? "replaced" : change.desired);

  const attemptAll = (goal: Goal) => {
    const names = moved.filter((change) => goalOf(change) === goal).map(nameOf);
    return attempt(session, names, goal, timeoutMs, names);
  };

  return [
    ...(await attemptAll("launched")),
    ...(await attemptAll("replaced")),
    ...(await attemptAll("loaded")),
  ];
}

const hasFailed = (unit: UnitView): boolean =>
  unit.observed.some((on) => statusOn(unit, on).state === "failed");
