// The record of a rollout, and the two commands that begin and advance it. A step's change to its units is in the same
// log entry as the progress, so a new leader continues exactly where the last one stopped. ../decisions/hooks.ts
// describes the phases.

import { type ApplyContext, done, refused } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState, Definition, UnitRecord } from "../../../core/cluster/state.ts";
import { type SetDesired, type Submit, setDesired, submit } from "../../../core/cluster/units.ts";
import { type FailureCause, revertUnit } from "./verification.ts";

/** The units that change together: one group, or a global unit on one machine. */
export interface RolloutStep {
  readonly units: readonly string[];
  readonly machine?: string;
  /** The units were down before the rollout, so their failure says nothing about the new revision. */
  readonly wasDown?: true;
  /** No machine was available to verify the units. Only the leader reads this; members of any format store it unread. */
  readonly isSkipped?: true;
}

export interface RolloutProgress {
  readonly phase: "updating" | "reverting" | "completed" | "failed";
  /** Why the rollout was reverted or has failed. */
  readonly reason: string | null;
  readonly cause?: FailureCause;
  /** The steps of the current phase. */
  readonly steps: readonly RolloutStep[];
  readonly position: number;
  /** decisions/hooks.ts describes the phases and stages. */
  readonly stage: "waiting" | "draining" | "verifying";
}

export interface RolloutPlan {
  /** The template, or else the first unit. */
  readonly name: string;
  /** The units that have to be active or completed first, with their definitions when the rollout began. */
  readonly prerequisites: readonly { readonly unit: string; readonly hash: string }[];
  readonly units: readonly string[];
  /** Indexes into `contents`, by unit. A rolling restart has no changes. */
  readonly changes: Readonly<Record<string, { readonly from?: number; readonly to: number }>>;
  /** Emptied when the rollout ends, because they include secrets. */
  readonly contents: readonly Definition[];
  readonly acceptsDataLoss?: true;
}

/** A change that the members apply to one step at a time. The last rollout of each name is kept. */
export interface Rollout extends RolloutPlan, RolloutProgress {
  /** The generation in which it began. */
  readonly id: number;
  readonly startedAt: number;
  /** The number of transitions so far. */
  readonly serial: number;
}

/**
 * The machines that keep another record of a global unit until the rollout reaches them. Valid for one generation of the
 * unit.
 */
export interface PreviousRevision {
  readonly generation: number;
  readonly machines: readonly string[];
  readonly record: UnitRecord;
}

export const isUnderWay = ({ phase }: Pick<RolloutProgress, "phase">): boolean =>
  phase === "updating" || phase === "reverting";

export const isRestart = ({ changes }: RolloutPlan): boolean => Object.keys(changes).length === 0;

export function beginRollout(
  ctx: ApplyContext,
  { plan, steps }: { plan: RolloutPlan; steps: readonly RolloutStep[] },
): Answer {
  const { state, at } = ctx;
  const rival = [...state.rollouts.values()].find(
    (other) =>
      isUnderWay(other) &&
      (other.name === plan.name || other.units.some((unit) => plan.units.includes(unit))),
  );
  if (rival) return refused("rollout-under-way", `the rollout of ${rival.name} is still in progress`);

  const progress = { phase: "updating", reason: null, steps, position: 0, stage: "waiting" } as const;
  const id = ++state.generation;
  state.rollouts.set(plan.name, { ...plan, ...progress, id, startedAt: at, serial: 0 });
  ctx.changes.units.add(plan.name);
  ctx.tell({ kind: "rollout-started", unit: plan.name, isRestart: isRestart(plan) });

  return done(plan.name);
}

interface AdvanceRollout {
  readonly name: string;
  /** The rollout's id and serial on which the decision is based. */
  readonly id: number;
  readonly serial: number;
  readonly progress: Partial<RolloutProgress>;
  /** A command that changes the units of the current step, in the same log entry. */
  readonly order?: ({ readonly kind: "submit" } & Submit) | ({ readonly kind: "set-desired" } & SetDesired);
}

export function advanceRollout(ctx: ApplyContext, command: AdvanceRollout): Answer {
  const { state } = ctx;
  const { name, id, serial, progress, order: change } = command;
  const before = state.rollouts.get(name);
  if (before?.id !== id || before.serial !== serial) {
    return refused("stale-decision", `the rollout of ${name} has advanced in the meantime`);
  }

  const rollout = { ...before, ...progress, serial: serial + 1 };
  const step = rollout.steps[rollout.position];
  if (change?.kind === "set-desired") setDesired(ctx, change);
  else if (change && step) changeUnits(ctx, rollout, step, change);

  if (step?.machine !== undefined && progress.stage === "verifying") releaseMachine(state, step);
  state.rollouts.set(name, isUnderWay(rollout) ? rollout : { ...rollout, contents: [] });

  // Units enter and leave DNS and the proxies with their step.
  for (const unit of [name, ...(before.steps[before.position]?.units ?? []), ...(step?.units ?? [])]) {
    ctx.changes.units.add(unit);
  }

  if (!isUnderWay(rollout)) {
    for (const unit of rollout.units) if (state.heldBack.delete(unit)) ctx.changes.units.add(unit);
  }

  if (rollout.phase !== before.phase) recordPhase(ctx, rollout);
  return done();
}

function changeUnits(ctx: ApplyContext, rollout: Rollout, step: RolloutStep, submission: Submit): void {
  const { state } = ctx;
  const [first = ""] = step.units;
  const [before, previous] = [state.units.get(first), state.heldBack.get(first)];
  const isReverting = rollout.phase === "reverting";

  for (const { name, text, hash, files = [] } of isReverting ? submission.units : []) {
    const record = state.units.get(name);
    if (record?.desired === "launched" && step.units.includes(name)) {
      revertUnit(
        ctx,
        record,
        { text, hash, ...(files.length > 0 && { files }) },
        { reason: rollout.reason ?? "", cause: rollout.cause, isReload: submission.reloads?.includes(name) },
      );
    }
  }

  submit(ctx, submission);
  let record = state.units.get(first);
  if (step.machine === undefined || !before || !record) return;

  // With its former generation, the unit does not restart on the machines that the rollout has not reached.
  if (isReverting && previous?.generation === before.generation) {
    const { generation, filesVersion } = previous.record;
    record = { ...record, generation, ...(filesVersion !== undefined && { filesVersion }) };
    state.units.set(first, record);
  }

  const machines = rollout.steps.flatMap(({ units, machine }) => (units[0] === first && machine) || []);
  state.heldBack.set(first, { generation: record.generation, machines, record: before });
}

function releaseMachine({ heldBack }: ClusterState, { units: [unit = ""], machine }: RolloutStep): void {
  const previous = heldBack.get(unit);
  if (previous) {
    heldBack.set(unit, { ...previous, machines: previous.machines.filter((other) => other !== machine) });
  }
}

function recordPhase({ tell }: ApplyContext, rollout: Rollout): void {
  const { name, phase, reason } = rollout;
  const subject = { unit: name, isRestart: isRestart(rollout) };
  if (phase === "completed") tell({ kind: "rollout-completed", ...subject });
  else tell({ kind: phase === "failed" ? "rollout-failed" : "rollout-reverting", ...subject, reason });
}
