// Decides the next transition of a rollout from the status of its units. ../controller.ts asks after each change, and
// proposes the answer.
//
// The state machine of a rollout.
//
//   phase   updating --> completed
//              |-------> failed                  a rolling restart has failed, or no unit was changed
//              '-------> reverting --> failed    the changed units get their previous definitions back
//
//   stage   waiting --> draining --> verifying
//                          ^-------------'       once for each step of the phase
//
// waiting: the prerequisites are starting. draining: the units of the step are leaving DNS and the proxies.
// verifying: they have been changed or restarted, and must stay ready for `minHealthyMsOf`.

import type { Definition, UnitRecord } from "../../../core/cluster/state.ts";
import { isSameDefinition } from "../../../core/cluster/state.ts";
import { isReloaded } from "../../../core/cluster/unit-requests.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { statusOn } from "../../../core/leader/decisions/status.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import { parseDefinition, type View } from "../../../core/schedule/view.ts";
import { isReloadChange } from "../../../core/unit/live-change.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isFailure, statusStableMs, type UnitStatus } from "../../../core/unit/status.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { revisionsOf } from "../state/revisions.ts";
import { isRestart, type Rollout, type RolloutProgress, type RolloutStep } from "../state/rollouts.ts";
import type { Failure, FailureCause } from "../state/verification.ts";
import { dataOfNewProgram, hasRun, migrationOf } from "./migrations.ts";

/** A status, with the reason that is recorded if it fails a verification. */
export interface Finding extends UnitStatus {
  readonly why: string;
  readonly cause?: FailureCause;
}

/** Undefined if the unit is not meant to run, or if no machine can take it. */
export type Condition = Finding | undefined;

export interface RolloutFacts {
  readonly view: View;
  /** The condition of a unit since its last requested start; of a global unit, on one machine or else on all. */
  conditionOf(unit: string, machine?: string): Condition;
  /** Whether a proxy has yet to receive its current upstreams. */
  isRerouting(): boolean;
}

/** The next transition of a rollout. It is applied once the decision has been the same for `stableForMs`. */
export interface Advance {
  readonly progress: Partial<RolloutProgress>;
  readonly stableForMs: number;
  /** `stableForMs` is already running, but the verifier has yet to accept a unit of the step. */
  readonly isBlocked?: boolean;
  /** The machines that must still be reachable when the transition is applied. */
  readonly verifiedOn?: readonly string[];
}

/** How long an instance keeps running after it has left DNS and the proxies. It outlasts the TTL of DNS answers. */
export const DRAIN_MS = 1_200;

/** Returns undefined while the rollout has to wait. */
export function decideRollout(facts: RolloutFacts, rollout: Rollout): Advance | undefined {
  const { phase, stage, steps, position } = rollout;
  const step = steps[position];
  if (stage === "waiting") return decideStart(facts, rollout);
  if (
    phase === "updating" &&
    (position > 0 || stage === "verifying") &&
    !rollout.units.some((unit) => facts.view.state.units.has(unit))
  ) {
    return { progress: { phase: "failed", reason: "its units were destroyed" }, stableForMs: 0 };
  }

  const failure = phase === "updating" ? failureOf(facts, rollout) : undefined;
  if (failure !== undefined) return { progress: afterFailure(facts, rollout, failure), stableForMs: 0 };
  if (steps.some((each) => conditionsOf(facts, each).some((one) => one?.code === "unobserved"))) {
    return undefined;
  }

  if (!step) return { progress: conclusion(facts, rollout), stableForMs: 0 };
  if (step.isSkipped && stage === "verifying") {
    return { progress: { position: position + 1, stage: "draining" }, stableForMs: 0 };
  }

  if (step.machine !== undefined) {
    const unreachable = conditionsOf(facts, step).find((one) => one?.code === "unreachable");
    if (unreachable) return decideUnreachable(facts, rollout, step.machine, unreachable.why);
  }

  if (stage === "verifying") return decideVerification(facts, rollout, step);

  const isServing = pendingUnits(facts.view, rollout, step).some(
    (unit) => unit.endsWith(".service") && facts.conditionOf(unit, step.machine)?.state === "ready",
  );

  const failed = isServing ? failureBeforeLastServing(facts, rollout, step) : undefined;
  if (failed !== undefined) {
    return { progress: afterFailure(facts, rollout, failed), stableForMs: statusStableMs.failed };
  }

  if (isServing && facts.isRerouting()) return undefined;
  return { progress: { stage: "verifying" }, stableForMs: isServing ? DRAIN_MS : 0 };
}

/** A machine that is unreachable before its step is skipped. During its step, the change may be the cause. */
function decideUnreachable(facts: RolloutFacts, rollout: Rollout, machine: string, why: string): Advance {
  const status = facts.view.state.machines.get(machine)?.status;
  const stableForMs = status === "lost" || status === "draining" ? 0 : statusStableMs.unknown;
  if (rollout.stage === "verifying" && rollout.phase === "updating") {
    return { progress: reversal(facts, rollout, why), stableForMs };
  }

  const steps = withSkippedStep(rollout);

  // A skipped step still changes the definition, which the machine gets when it returns.
  return { progress: rollout.stage === "draining" ? { stage: "verifying", steps } : { steps }, stableForMs };
}

const withSkippedStep = ({ steps, position }: Rollout): RolloutStep[] =>
  steps.map((step, index) => (index === position ? { ...step, isSkipped: true } : step));

function decideVerification(facts: RolloutFacts, rollout: Rollout, step: RolloutStep): Advance | undefined {
  const { units, placements } = facts.view.state;
  const conditions = conditionsOf(facts, step);
  if (conditions.some((one) => one && (isInProgress(one) || one.code === "unreachable"))) return undefined;

  const present = step.units.filter((_, index) => conditions[index]);

  // A failure at this point does not stop the rollout. It need not last for any time, because the unit may keep restarting.
  const working = step.units.filter((_, index) => conditions[index] && !isFailure(conditions[index]));
  const isSkipped =
    present.length === 0 && step.units.some((unit) => isLaunched(facts.view, unit) || !units.has(unit));

  const next = { position: rollout.position + 1, stage: "draining" } as const;
  return {
    progress: isSkipped ? { ...next, steps: withSkippedStep(rollout) } : next,
    stableForMs: Math.max(0, ...working.map((unit) => minHealthyMsInStep(facts.view, rollout, unit))),
    isBlocked: present.some((unit) => units.get(unit)?.trial),
    verifiedOn: working.flatMap((unit) => step.machine ?? placements.get(unit)?.machine ?? []),
  };
}

/** A global unit that was skipped on every machine has not been verified at all. */
function conclusion(facts: RolloutFacts, rollout: Rollout): Partial<RolloutProgress> {
  if (rollout.phase !== "updating") return { phase: "failed" };

  const onMachines = rollout.steps.filter(({ machine }) => machine !== undefined);
  const verified = new Set(onMachines.flatMap(({ units, isSkipped }) => (isSkipped ? [] : units)));
  const unverified = onMachines.flatMap(({ units }) => units).find((unit) => !verified.has(unit));
  if (unverified === undefined) return { phase: "completed" };

  return reversal(facts, rollout, `no machine was available to verify ${unverified}`);
}

const isInProgress = ({ state }: UnitStatus): boolean => state === "pending" || state === "starting";

const isLaunched = ({ state, catalog }: View, unit: string): boolean =>
  state.units.get(unit)?.desired === "launched" && !catalog.get(unit)?.isTemplate;

const conditionsOf = ({ conditionOf }: RolloutFacts, { units, machine }: RolloutStep): Condition[] =>
  units.map((unit) => conditionOf(unit, machine));

function decideStart({ view, conditionOf }: RolloutFacts, rollout: Rollout): Advance | undefined {
  const fail = (why: string, stableForMs: number): Advance => ({
    progress: { phase: "failed", reason: `${why}; no unit was changed` },
    stableForMs,
  });

  for (const { unit, hash } of rollout.prerequisites) {
    const [record, condition] = [view.state.units.get(unit), conditionOf(unit)];
    if (record?.hash !== hash) return fail(record?.undone?.reason ?? `${unit} was changed or is missing`, 0);
    if (record.trial) return undefined;
    if (condition && isFailure(condition)) return fail(condition.why, statusStableMs.failed);
    if (!condition || (condition.code === "exited" && !view.catalog.globals.has(unit))) {
      return fail(`${unit}, which has to start first, is not running`, statusStableMs.completed);
    }

    if (condition.state !== "ready" && condition.state !== "completed") return undefined;
  }

  return { progress: { stage: "draining" }, stableForMs: 0 };
}

const failureWith = (reason: string, { cause }: Pick<Failure, "cause">): Failure => ({
  reason,
  ...(cause && { cause }),
});

/** The first failure among the units that the rollout has changed. */
function failureOf(facts: RolloutFacts, rollout: Rollout): Failure | undefined {
  const { units } = facts.view.state;
  for (const step of reachedSteps(rollout).filter(({ wasDown }) => !wasDown)) {
    for (const unit of step.units) {
      const [record, condition] = [units.get(unit), facts.conditionOf(unit, step.machine)];
      if (record?.undone && hasDefinition(facts.view, unit, changeOf(rollout, unit).from)) {
        return failureWith(record.undone.reason, record.undone);
      }

      if (condition && isFailure(condition) && !record?.trial) return failureWith(condition.why, condition);
    }
  }

  return undefined;
}

/** The failure of an instance that was already down is normally ignored, but not before the last serving instance changes. */
function failureBeforeLastServing(
  facts: RolloutFacts,
  rollout: Rollout,
  step: RolloutStep,
): Failure | undefined {
  if (rollout.phase !== "updating" || isRestart(rollout)) return undefined;

  const others = rollout.steps
    .filter((other) => other !== step)
    .flatMap((other) => conditionsOf(facts, other));

  const failure = reachedSteps(rollout)
    .flatMap((other) => conditionsOf(facts, other))
    .find((one) => one && isFailure(one));
  if (!failure || others.some((one) => one?.state === "ready")) return undefined;

  return failureWith(
    `${failure.why}; ${step.units.join(", ")} was left alone, because no other instance serves`,
    failure,
  );
}

const reachedSteps = ({ steps, position, stage }: Rollout): readonly RolloutStep[] =>
  steps.slice(0, stage === "verifying" ? position + 1 : position);

const CANARY_MS = 5_000;

/**
 * How long a unit must stay ready before its start is accepted, in a rollout or on its own. A canary, the first of several to run
 * a new definition, is watched for longer. So is a reloaded unit, because ExecReload= often only sends a signal.
 */
const minHealthyMsOf = ({ state, catalog }: View, unit: string, isCanary: boolean): number =>
  catalog.get(unit)?.flotilla.minHealthyMs ??
  (isCanary || isReloaded(state.units.get(unit)) ? CANARY_MS : statusStableMs.ready);

/** For a unit of the current step. The canary is the first step that was serving, which can be one machine of a global unit. */
function minHealthyMsInStep(view: View, rollout: Rollout, unit: string): number {
  if (rollout.phase === "reverting") return statusStableMs.ready;

  const canary = rollout.steps.findIndex(
    ({ units, wasDown, isSkipped }) => !wasDown && !isSkipped && units.some((name) => isLaunched(view, name)),
  );
  return minHealthyMsOf(view, unit, !isRestart(rollout) && rollout.position === canary);
}

/** For the units of one request. An instance is a canary until another instance has been accepted with the same definition. */
export function minHealthyMsOfRequest(view: View, records: readonly UnitRecord[]): number {
  const hashes = new Set(records.map(({ hash }) => hash));
  const accepted = [...view.state.units.values()].filter(
    ({ hash, desired, trial }) => hashes.has(hash) && desired === "launched" && trial === undefined,
  );

  const isCanary = (record: UnitRecord): boolean => {
    const { template } = parseUnitName(record.name);
    if (template === undefined || isPart(record.name)) return false;

    return !accepted.some(
      (other) => parseUnitName(other.name).template === template && isSameDefinition(other, record),
    );
  };

  return Math.max(...records.map((record) => minHealthyMsOf(view, record.name, isCanary(record))));
}

/** A global unit has one definition, which would reach all machines if its rollout just ended. */
function afterFailure(facts: RolloutFacts, rollout: Rollout, failure: Failure): Partial<RolloutProgress> {
  const { view, conditionOf } = facts;

  // The verifier has already rolled back a unit that left its data alone.
  const isMigrated = (unit: string): boolean =>
    hasDefinition(view, unit, changeOf(rollout, unit).to) &&
    (migrationOf(view, unit, (job) => hasRun(conditionOf(job))) !== undefined ||
      dataOfNewProgram(view, unit, changeOf(rollout, unit).from).size > 0);

  const isManual = ({ units }: RolloutStep): boolean =>
    units.some((unit) => view.catalog.get(unit)?.flotilla.rollsBack === false || isMigrated(unit));

  const keepsChanges =
    reachedSteps(rollout).some(isManual) && rollout.steps.every(({ machine }) => machine === undefined);
  return { ...(keepsChanges ? { phase: "failed" } : reversal(facts, rollout, failure.reason)), ...failure };
}

/** The progress that stops a rollout and restores the units that it has changed. */
export function reversal(facts: RolloutFacts, rollout: Rollout, reason: string): Partial<RolloutProgress> {
  if (isRestart(rollout) || rollout.phase !== "updating") return { phase: "failed", reason };

  const { view } = facts;

  // `scale` may have made instances from the new template.
  const added = [...view.state.units.values()]
    .filter(({ name, generation }) => generation > rollout.id && !rollout.units.includes(name))
    .filter(({ name }) => hasDefinition(view, name, changeOf(rollout, name).to))
    .map(({ name }) => ({ units: [name] }));

  // Units that are down come first, so that as many as possible serve.
  const isServing = (step: RolloutStep): boolean =>
    conditionsOf(facts, step).some((one) => one?.state === "ready");

  const changed = [...reachedSteps(rollout).map(({ isSkipped: _, ...step }) => step), ...added];
  const steps = [...changed.filter((step) => !isServing(step)), ...changed.filter(isServing).reverse()];
  return { phase: "reverting", reason, steps, position: 0, stage: "draining" };
}

/** The definitions between which a unit changes. An instance that is not part of the plan has those of its template. */
function changeOf(
  { changes, contents }: Rollout,
  unit: string,
): Readonly<Record<"from" | "to", Definition | undefined>> {
  const change = changes[unit] ?? changes[parseUnitName(unit).template ?? ""];
  return { from: contents[change?.from ?? -1], to: contents[change?.to ?? -1] };
}

function hasDefinition({ state }: View, unit: string, definition: Definition | undefined): boolean {
  const record = state.units.get(unit);
  return record && definition ? isSameDefinition(record, definition) : false;
}

/** The definition that a unit gets in its step. A unit that another command has changed or destroyed is left alone. */
export function targetOf(view: View, rollout: Rollout, unit: string): Definition | undefined {
  const { from, to } = changeOf(rollout, unit);
  if (rollout.phase === "reverting") return hasDefinition(view, unit, to) ? from : undefined;
  return (from ? hasDefinition(view, unit, from) : !view.state.units.has(unit)) ? to : undefined;
}

/** A unit that will not have the definition of the rollout, because another command has replaced it. */
export function replacedUnitOf(view: View, rollout: Rollout): string | undefined {
  if (rollout.phase !== "updating" || isRestart(rollout)) return undefined;

  const reached = new Set(reachedSteps(rollout).flatMap(({ units }) => units));
  return rollout.units.find((unit) => {
    const record = view.state.units.get(unit);
    const { from, to } = changeOf(rollout, unit);
    const mayHaveFormer = !reached.has(unit) || record?.undone !== undefined;

    return record && !hasDefinition(view, unit, to) && !(mayHaveFormer && hasDefinition(view, unit, from));
  });
}

/** The units of a step that are still to be restarted. */
const pendingUnits = (view: View, rollout: Rollout, { units, machine }: RolloutStep): readonly string[] =>
  isRestart(rollout) || machine !== undefined ? units : units.filter((unit) => targetOf(view, rollout, unit));

/** Whether clients are kept away from a unit: from the beginning of its step until its new process is healthy. */
export function isWithdrawn(facts: RolloutFacts, rollout: Rollout, unit: string, machine: string): boolean {
  const step = rollout.steps[rollout.position];
  if (rollout.stage === "waiting" || !step?.units.includes(unit)) return false;
  if (step.machine !== undefined && step.machine !== machine) return false;

  // A unit that only reloads serves throughout.
  const { from, to } = changeOf(rollout, unit);
  const mayReload = from && to && facts.view.catalog.get(unit)?.flotilla.reloadsOnChange;
  if (mayReload && isReloadChange(parseDefinition(unit, from), parseDefinition(unit, to))) return false;

  return rollout.stage === "draining"
    ? pendingUnits(facts.view, rollout, step).includes(unit)
    : facts.conditionOf(unit, step.machine)?.state !== "ready";
}

/** Whether a job has failed with a definition that is newer than the unit's. The previous release must still be able to fail over. */
function isLaterFailure(now: Pick<Situation, "view" | "machines">, job: string, unit: string): boolean {
  const { units, placements } = now.view.state;
  const isOlder = (units.get(unit)?.revision?.at ?? 0) < (units.get(job)?.completedUntil ?? 0);
  return isOlder && statusOn(now, job, placements.get(job)?.machine).state === "failed";
}

/** Whether the unit is no longer launched. One that has never been, such as a migration that was only submitted, has no revision. */
function isStopped({ state }: View, unit: string): boolean {
  const record = state.units.get(unit);
  return record?.revision !== undefined && record.desired !== "launched";
}

export const hooks: DecisionHooks = {
  isUnverified: ({ trial }) => trial !== undefined,
  rollbackTargets: (state, record) =>
    revisionsOf(state, record)
      .filter(({ isPresent, notKept }) => !isPresent && notKept === undefined)
      .map(({ contents }) => contents),
  // During its rollout, a global unit keeps its previous record on the machines that have not been reached.
  recordOn: ({ units, heldBack }, unit, machine) => {
    const previous = heldBack.get(unit);
    return previous &&
      previous.generation === units.get(unit)?.generation &&
      previous.machines.includes(machine)
      ? previous.record
      : undefined;
  },
  waivesAfter: (now, unit, awaited, isResumed) =>
    isLaterFailure(now, awaited, unit) || (isResumed && isStopped(now.view, awaited)),
};
