import { type ApplyContext, done, refused, request } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";
import { type SetDesired, type Submit, setDesired, submit } from "../../../core/cluster/units.ts";
import {
  isRestart,
  isUnderWay,
  type Rollout,
  type RolloutPlan,
  type RolloutProgress,
  type RolloutStep,
} from "./rollouts.ts";
import { revertUnit } from "./trial.ts";

export const rolloutCommands = {
  "rollout-begin": request(beginRollout, { format: 10 }),
  "rollout-advance": request(advanceRollout, { format: 10 }),
};

function beginRollout(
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
  /** Changes the units of the current step, in the same entry. */
  readonly order?: ({ readonly kind: "submit" } & Submit) | ({ readonly kind: "set-desired" } & SetDesired);
}

function advanceRollout(ctx: ApplyContext, command: AdvanceRollout): Answer {
  const { state } = ctx;
  const { name, id, serial, progress, order } = command;
  const before = state.rollouts.get(name);
  if (before?.id !== id || before.serial !== serial)
    return refused("stale-decision", `the rollout of ${name} has advanced in the meantime`);
  const rollout = { ...before, ...progress, serial: serial + 1 };
  const step = rollout.steps[rollout.position];
  if (order?.kind === "set-desired") setDesired(ctx, order);
  else if (order && step) changeUnits(ctx, rollout, step, order);
  if (step?.machine !== undefined && progress.stage === "verifying") releaseMachine(state, step);
  state.rollouts.set(name, isUnderWay(rollout) ? rollout : { ...rollout, contents: [] });
  // Units enter and leave DNS and the proxies with their step.
  for (const unit of [name, ...(before.steps[before.position]?.units ?? []), ...(step?.units ?? [])])
    ctx.changes.units.add(unit);
  if (!isUnderWay(rollout))
    for (const unit of rollout.units) if (state.heldBack.delete(unit)) ctx.changes.units.add(unit);
  if (rollout.phase !== before.phase) tellPhase(ctx, rollout);
  return done();
}

function changeUnits(ctx: ApplyContext, rollout: Rollout, step: RolloutStep, order: Submit): void {
  const { state } = ctx;
  const [first = ""] = step.units;
  const [before, held] = [state.units.get(first), state.heldBack.get(first)];
  const isReverting = rollout.phase === "reverting";
  for (const { name, text, hash, files = [] } of isReverting ? order.units : []) {
    const record = state.units.get(name);
    if (record?.desired === "launched" && step.units.includes(name))
      revertUnit(ctx, record, { text, hash, ...(files.length > 0 && { files }) }, rollout.reason ?? "");
  }
  submit(ctx, order);
  let record = state.units.get(first);
  if (step.machine === undefined || !before || !record) return;
  // With its former generation, the unit does not restart on the machines that the rollout has not reached.
  if (isReverting && held?.generation === before.generation) {
    const { generation, filesVersion } = held.record;
    record = { ...record, generation, ...(filesVersion !== undefined && { filesVersion }) };
    state.units.set(first, record);
  }
  const machines = rollout.steps.flatMap(({ units, machine }) => (units[0] === first && machine) || []);
  state.heldBack.set(first, { generation: record.generation, machines, record: before });
}

function releaseMachine({ heldBack }: ClusterState, { units: [unit = ""], machine }: RolloutStep): void {
  const held = heldBack.get(unit);
  if (held) heldBack.set(unit, { ...held, machines: held.machines.filter((other) => other !== machine) });
}

function tellPhase({ tell }: ApplyContext, rollout: Rollout): void {
  const { name, phase, reason } = rollout;
  const subject = { unit: name, isRestart: isRestart(rollout) };
  if (phase === "completed") tell({ kind: "rollout-completed", ...subject });
  else tell({ kind: phase === "failed" ? "rollout-failed" : "rollout-reverting", ...subject, reason });
}
