// The requests into which a plan is divided. The real run sends them, and the dry run has them checked.

import type { DesiredState, UnitView } from "../../../api/contract/unit.ts";
import { desires } from "../../../core/cluster/units.ts";
import type { PlannedRequest } from "../routes/hooks.ts";
import type { Change, Plan } from "./plan.ts";
import { nameOf, needsVerification, type Stage } from "./stages.ts";
import { inheritedBy, replacedBy } from "./succession.ts";

const rankOf = (state: DesiredState): number => desires.indexOf(state);
const formerOf = ({ known }: Change): DesiredState => known?.desired ?? "inactive";
export const isLowered = (change: Change): boolean => rankOf(change.desired) < rankOf(formerOf(change));
export const isRaised = (change: Change): boolean => rankOf(change.desired) > rankOf(formerOf(change));

export const changesOf = (steps: Stage): Change[] => steps.flatMap((step) => step.changes);

/** The removed units that stop first, to make room for new ones. */
export const displacedBy = (plan: Plan): UnitView[] =>
  [...new Set([...replacedBy(plan).keys(), ...inheritedBy(plan).keys()])].filter(
    ({ desired }) => desired !== "inactive",
  );

/** The units of a stage that stop first, the steps that change at once, and those that are rolled out. */
export const divideStage = (stage: Stage): { lowered: Change[]; plain: Stage; rolling: Stage } => ({
  lowered: changesOf(stage).filter(isLowered),
  plain: stage.filter(({ rolled }) => rolled.length === 0),
  rolling: stage.filter(({ rolled }) => rolled.length > 0),
});

/**
 * The submissions of definitions that are not rolled out, and the units that start afterwards. Each verified group has
 * its own request.
 */
export function divideSteps(steps: Stage): { submissions: Change[][]; started: Change[] } {
  const groups = steps.map(({ changes, rolled }) => changes.filter((one) => !rolled.includes(one)));
  const verified = groups.filter((group) => group.some(needsVerification));
  const others = groups.filter((group) => !group.some(needsVerification)).flat();

  return {
    submissions: [others, ...verified]
      .map((group) => group.filter(({ contents }) => contents !== "same"))
      .filter(({ length }) => length > 0),
    started: changesOf(steps).filter((one) => isRaised(one) || one.isRetried),
  };
}

/** All requests of a run in which nothing fails, in order. */
export function requestsOf(plan: Plan, stages: readonly Stage[]): PlannedRequest[] {
  const request = (action: PlannedRequest["action"], units: readonly { name: string }[]): PlannedRequest[] =>
    units.length === 0 ? [] : [{ action, names: units.map(nameOf) }];

  const stateRequests = (changes: readonly Change[]): PlannedRequest[] =>
    desires.flatMap((state) =>
      request(
        state,
        changes.filter(({ desired }) => desired === state),
      ),
    );

  const change = (steps: Stage): PlannedRequest[] => {
    const { submissions, started } = divideSteps(steps);
    return [...submissions.flatMap((group) => request("submit", group)), ...stateRequests(started)];
  };

  const heirs = inheritedBy(plan);
  return [
    ...request("inactive", displacedBy(plan)),
    ...request("destroy", [...heirs.keys()]),
    ...stages
      .map(divideStage)
      .flatMap(({ lowered, plain, rolling }) => [
        ...stateRequests(lowered),
        ...change(plain),
        ...rolling.flatMap(({ rolled }) => request("roll", rolled)),
        ...rolling.flatMap((step) => change([step])),
      ]),
    ...request(
      "destroy",
      plan.removed.filter((unit) => !heirs.has(unit)),
    ),
  ];
}
