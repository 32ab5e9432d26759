import type { DesiredState } from "../../api/contract/contract.ts";
import { desires } from "../../cluster/units.ts";
import { limitConcurrency } from "../../machine/ssh/concurrency.ts";
import { tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { refuseShortfalls } from "../units/shortfall.ts";
import { submissionOf, tellLocalWarnings, tellWarnings } from "../units/submission.ts";
import type { Shortfall } from "../units/wait.ts";
import { describeEnd } from "./describe.ts";
import type { Change, Plan } from "./plan.ts";
import { attempt, nameOf, reach, setStates } from "./reach.ts";
import { createReplacement } from "./replacement.ts";
import { causesOf, isOnTrial, type Stage } from "./stages.ts";

/** Requests under way at once. */
const REQUESTS_MAX = 8;

/**
 * Carries out the stages one after the other, and removes units at the end. After a failure, what comes after the failed unit keeps what
 * it has, and nothing is removed: the failed unit may have been meant to do the same work.
 */
export async function carryOut(
  session: Session,
  plan: Plan,
  stages: readonly Stage[],
  timeoutMs: number,
): Promise<void> {
  const replacement = createReplacement(session, plan, timeoutMs);
  const shortfalls: Shortfall[] = [];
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
      shortfalls.push(...(await carryOutStage(session, steps, timeoutMs)));
      causes = causesOf(shortfalls.map(nameOf), stages);
      done.push(...changes.filter((change) => isSound(change) && !plan.prerequisites.includes(change)));
      await replacement.narrow(plan.changes.filter(isSound));
    }
    await refuseShortfalls(session, shortfalls, timeoutMs);
  } catch (error) {
    const left = plan.changes.filter((change) => !begun.includes(change));
    for (const line of describeEnd(done, left, causes, plan.removed)) tell(line);
    if (!session.signal.aborted) await replacement.narrow(done);
    throw error;
  }
  if (plan.removed.length === 0) return;
  await session.client.destroy({ names: plan.removed.map(nameOf) });
  await reach(session, plan.removed.map(nameOf), "gone", timeoutMs);
}

/** What is to run no more stops first. Then contents change, and last what is to run starts. Returns what does not get there. */
async function carryOutStage(
  session: Session,
  stage: Stage,
  timeoutMs: number,
): Promise<readonly Shortfall[]> {
  const groups = stage.map(({ changes }) => changes);
  const changes = groups.flat();
  const rankOf = (state: DesiredState) => desires.indexOf(state);
  const formerOf = ({ known }: Change): DesiredState => known?.desired ?? "inactive";
  const isLowered = (change: Change) => rankOf(change.desired) < rankOf(formerOf(change));
  const isRaised = (change: Change) => rankOf(change.desired) > rankOf(formerOf(change));
  await setStates(session, changes.filter(isLowered), ({ desired }) => desired);

  const isNews = ({ contents }: Change) => contents !== "same";
  const trials = groups.filter((group) => group.some(isOnTrial));
  const others = groups.filter((group) => !trials.includes(group)).flat();
  const inTurn = limitConcurrency(REQUESTS_MAX);
  const requests = [others, ...trials]
    .map((group) => group.filter(isNews))
    .filter(({ length }) => length > 0);
  await Promise.all(requests.map((group) => inTurn(() => submit(session, group))));

  await setStates(
    session,
    changes.filter((change) => isRaised(change) || change.isRetried),
    ({ desired }) => desired,
  );
  // What runs on as it was may have failed long ago.
  const isMoved = (change: Change) => change.contents !== "reworded" || isRaised(change);
  const moved = changes.filter((change) => isMoved(change) && !change.isSpare);
  const attemptAll = (goal: "launched" | "loaded") => {
    const names = moved.filter(({ desired }) => desired === goal).map(nameOf);
    return attempt(session, names, goal, timeoutMs);
  };
  return [...(await attemptAll("launched")), ...(await attemptAll("loaded"))];
}

async function submit({ client }: Session, group: readonly Change[]): Promise<void> {
  tellLocalWarnings(group);
  tellWarnings(await client.submit({ units: group.map(submissionOf), replace: true }), group);
}
