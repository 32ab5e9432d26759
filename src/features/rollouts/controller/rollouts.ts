import type { CommandOf } from "../../../core/cluster/command.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import { restartCommand } from "../../../core/leader/requests/desired-state.ts";
import { submitUnits } from "../../../core/leader/requests/submit.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/constraint.ts";
import { destroyCommand, orphans } from "../../../core/schedule/wanted.ts";
import { statusWith, worstOf } from "../../../core/unit/status.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import {
  type Advance,
  type Condition,
  decideRollout,
  isWithdrawn,
  type RolloutFacts,
  reversal,
  targetOf,
} from "../decisions/rollout.ts";
import { isRestart, isUnderWay, type Rollout, type RolloutProgress } from "../state/rollouts.ts";
import { judgeUnit } from "./trials.ts";
import { confirmContact, findingOn, unreachable } from "./verification.ts";

/** Carries out the rollouts in the replicated state, so that they continue without the client and under the next leader. */
export interface Rollouts extends Part {
  /** Whether a rollout keeps clients away from the unit on this machine. */
  isWithdrawn(unit: string, machine: string): boolean;
  /** Reverts a rollout. A rollout that is being reverted ends at once. */
  cancel(name: string, key: string): Promise<void>;
}

/** Not everything that a rollout waits for is reported as a change of a unit. */
const LOOK_MS = 100;

type Progress = Partial<RolloutProgress>;
type StepOrder = CommandOf<"rollout-advance">["order"];

export function createRollouts(leader: Leader): Rollouts {
  const { view, clock } = leader;
  /** The rollouts under way, each with its last decision and the time since which that has stood. */
  const followed = new Map<string, { readonly decision: string; readonly sinceMs: number } | undefined>();
  const facts = (): RolloutFacts => ({
    view,
    conditionOf: (unit, machine) => conditionOf(leader, unit, machine),
    isRerouting: () => leader.upstreams.isBusy(),
  });
  const queue = createQueue<{ rollout: Rollout; advance: Advance }>(leader, {
    restMs: [LOOK_MS, 2_000],
    decide: (name) => {
      const rollout = view.state.rollouts.get(name);
      if (!rollout || !isUnderWay(rollout)) {
        followed.delete(name);
        return {};
      }
      const advance = decideRollout(facts(), rollout);
      const decision = JSON.stringify([rollout.id, rollout.serial, advance?.progress]);
      const last = followed.get(name);
      const sinceMs = last?.decision === decision ? last.sinceMs : clock.now();
      followed.set(name, { decision, sinceMs });
      const isDue = advance && !advance.isBlocked && clock.now() - sinceMs >= advance.holdMs;
      return isDue ? { task: { rollout, advance } } : { againMs: LOOK_MS };
    },
    perform: async (_, { rollout, advance: { progress, verifiedOn = [] } }) => {
      await confirmContact(leader, verifiedOn);
      if (progress.stage === "verifying") await beginStep(leader, facts(), rollout, progress);
      else await leader.inTurn(() => agree(leader, rollout, progress));
    },
  });
  return {
    look: () => {
      // A rollout is named after a template, which need not be stored, so the changed units do not reveal it.
      for (const [name, rollout] of view.state.rollouts)
        if (isUnderWay(rollout) && !followed.has(name)) followed.set(name, undefined);
      // The other parts of the leader must have seen the change first.
      if (followed.size > 0) queueMicrotask(() => queue.look([...followed.keys()]));
    },
    isWithdrawn: (unit, machine) =>
      [...followed.keys()].some((name) => {
        const rollout = view.state.rollouts.get(name);
        return rollout && isUnderWay(rollout) && isWithdrawn(facts(), rollout, unit, machine);
      }),
    cancel: (name, key) =>
      leader.inTurn(async () => {
        const rollout = view.state.rollouts.get(name);
        if (view.state.answers.has(key)) return;
        if (!rollout || !isUnderWay(rollout))
          throw new FlotillaError("rollout-not-found", `no rollout of ${name} is in progress`, {
            hint: "list the rollouts with flotillactl rollout status",
          });
        const reason =
          rollout.reason === null ? "cancelled" : `${rollout.reason}; the rollback was cancelled`;
        await agree(leader, rollout, reversal(facts(), rollout, reason), undefined, key);
      }),
    end: queue.end,
  };
}

async function agree(
  { propose }: Leader,
  { name, id, serial }: Rollout,
  progress: Progress,
  order?: StepOrder,
  key?: string,
): Promise<void> {
  resultOf(
    await propose({ kind: "rollout-advance", name, id, serial, progress, ...(order && { order }) }, key),
  );
}

/** Changes or restarts the units of the current step. */
async function beginStep(
  leader: Leader,
  facts: RolloutFacts,
  rollout: Rollout,
  progress: Progress,
): Promise<void> {
  const { view, controllers, inTurn, propose } = leader;
  const { units = [], machine } = rollout.steps[rollout.position] ?? {};
  // A global unit has one generation for all machines, so a restart on a single machine is not recorded.
  if (isRestart(rollout) && machine !== undefined && !progress.steps?.[rollout.position]?.isSkipped)
    for (const unit of units.filter((one) => facts.conditionOf(one, machine)))
      await controllers.get(machine)?.link?.restart(unit);
  await inTurn(async () => {
    let order: StepOrder;
    try {
      order = await orderFor(leader, rollout, units, machine !== undefined);
    } catch (error) {
      if (!(error instanceof FlotillaError)) throw error;
      if (rollout.phase === "updating")
        return agree(leader, rollout, reversal(facts, rollout, describeError(error)));
      const reason = `${rollout.reason}; ${units.join(", ")} could not be rolled back: ${describeError(error)}`;
      return agree(leader, rollout, { position: rollout.position + 1, reason });
    }
    await agree(leader, rollout, progress, order);
    const left = orphans(view);
    if (left.length > 0) resultOf(await propose(destroyCommand(view, left)));
  });
}

async function orderFor(
  leader: Leader,
  rollout: Rollout,
  units: readonly string[],
  isGlobal: boolean,
): Promise<StepOrder> {
  const { view } = leader;
  if (isRestart(rollout)) {
    const names = units.filter((unit) => (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive");
    return isGlobal || names.length === 0 ? undefined : restartCommand(view, names);
  }
  const given = units.flatMap((name) => {
    const contents = targetOf(view, rollout, name);
    return contents ? [{ name, text: contents.text, files: contents.files ?? [] }] : [];
  });
  let order: StepOrder;
  const how = { desired: undefined, replace: true, acceptsDataLoss: rollout.acceptsDataLoss };
  if (given.length > 0)
    await submitUnits(leader, given, how, async (submission) => {
      const { onTrial: _, ...untried } = submission;
      // A trial and `again` would concern all machines of a global unit at once.
      order = isGlobal ? { ...untried, again: [] } : rollout.phase === "reverting" ? untried : submission;
      return [];
    });
  return order;
}

/** Judges a unit as the verification of a revision does, but does not wait for a machine to take it. */
export function conditionOf(context: Leader, unit: string, onMachine?: string): Condition {
  const { view, placer } = context;
  const { state } = view;
  const record = state.units.get(unit);
  if (record?.desired !== "launched") return undefined;
  if (onMachine !== undefined) {
    const machine = state.machines.get(onMachine);
    if (!machine) return undefined;
    if (machine.status === "draining") return unreachable(context, unit, onMachine);
    const finding = findingOn(context, unit, onMachine);
    return finding.code === "unreachable" || isGlobalLoadedOn(view, unit, machine) ? finding : undefined;
  }
  const finding = worstOf(judgeUnit(context, record, [record]));
  // A global unit that no machine is eligible for holds nothing up.
  if (!finding) return { ...statusWith("running"), why: "" };
  const refusals = finding.code === "unplaced" && finding.state === "pending" ? placer.refusals(unit) : [];
  const isUnplaceable = refusals.length > 0 && refusals.every(({ constraint }) => constraint !== "takeover");
  return isUnplaceable ? undefined : finding;
}
