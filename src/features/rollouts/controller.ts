// A rollout changes or restarts units one group or machine at a time, so that a bad revision stops at the first. This
// controller asks decisions/hooks.ts for the next transition, waits until that answer is stable, and proposes it.
// controller/verifier.ts verifies the definitions that a step submits.

import type { CommandOf } from "../../core/cluster/command.ts";
import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { resultOf } from "../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { restartCommand } from "../../core/leader/requests/requests.ts";
import { submitUnits } from "../../core/leader/requests/submit.ts";
import { isGlobalLoadedOn } from "../../core/schedule/fleet-rules.ts";
import { destroyCommand, orphans } from "../../core/schedule/wanted.ts";
import { describeError, FlotillaError } from "../../util/error.ts";
import {
  confirmContact,
  findingOn,
  isUnplaceable,
  judgeUnit,
  unreachable,
  worstFinding,
} from "./controller/findings.ts";
import { createVerifier } from "./controller/verifier.ts";
import {
  type Advance,
  type Condition,
  decideRollout,
  isWithdrawn,
  type RolloutFacts,
  reversal,
  targetOf,
} from "./decisions/hooks.ts";
import { isRestart, isUnderWay, type Rollout, type RolloutProgress } from "./state/rollouts.ts";

declare module "../../core/leader/leader.ts" {
  interface Leader {
    readonly rollouts: Rollouts;
  }
}

/** Carries out the rollouts in the replicated state, so that they continue without the client and under the next leader. */
interface Rollouts extends LeaderComponent {
  /** Whether a rollout keeps clients away from the unit on this machine. */
  isWithdrawn(unit: string, machine: string): boolean;
  /** Reverts a rollout. A rollout that is being reverted ends at once. */
  cancel(name: string, key: string): Promise<void>;
}

/** Some of the conditions that a rollout waits for cause no notification. */
const POLL_MS = 100;

type Progress = Partial<RolloutProgress>;
type StepCommand = CommandOf<"rollout-advance">["order"];

function createRollouts(leader: Leader): Rollouts {
  const { view, clock } = leader;

  /** The rollouts in progress, each with its last decision and the time at which that was first made. */
  const followed = new Map<string, { readonly decision: string; readonly sinceMs: number } | undefined>();

  const facts = (): RolloutFacts => ({
    view,
    conditionOf: (unit, machine) => conditionOf(leader, unit, machine),
    isRerouting: () => leader.upstreams.isBusy(),
  });

  const queue = createQueue<{ rollout: Rollout; advance: Advance }>(leader, {
    backoffMs: [POLL_MS, 2_000],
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
      const isDue = advance && !advance.isBlocked && clock.now() - sinceMs >= advance.stableForMs;
      return isDue ? { task: { rollout, advance } } : { againMs: POLL_MS };
    },
    perform: async (_, { rollout, advance: { progress, verifiedOn = [] } }) => {
      await confirmContact(leader, verifiedOn);
      if (progress.stage === "verifying") await beginStep(leader, facts(), rollout, progress);
      else await leader.inTurn(() => proposeAdvance(leader, rollout, progress));
    },
  });

  return {
    look: () => {
      // A rollout is named after a template, which need not be stored, so the changed units do not reveal it.
      for (const [name, rollout] of view.state.rollouts) {
        if (isUnderWay(rollout) && !followed.has(name)) followed.set(name, undefined);
      }

      // The other controllers must see the change first.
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
        if (!rollout || !isUnderWay(rollout)) {
          throw new FlotillaError("rollout-not-found", `no rollout of ${name} is in progress`, {
            hint: "list the rollouts with flotillactl rollout status",
          });
        }

        const reason =
          rollout.reason === null ? "cancelled" : `${rollout.reason}; the rollback was cancelled`;
        await proposeAdvance(leader, rollout, reversal(facts(), rollout, reason), undefined, key);
      }),
    end: queue.end,
  };
}

async function proposeAdvance(
  { propose }: Leader,
  { name, id, serial }: Rollout,
  progress: Progress,
  command?: StepCommand,
  key?: string,
): Promise<void> {
  resultOf(
    await propose(
      { kind: "rollout-advance", name, id, serial, progress, ...(command && { order: command }) },
      key,
    ),
  );
}

/** Unlike the verifier, a rollout does not wait for a unit that no machine can take. */
function conditionOf(leader: Leader, unit: string, onMachine?: string): Condition {
  const { view, placer } = leader;
  const { state } = view;
  const record = state.units.get(unit);
  if (record?.desired !== "launched") return undefined;

  if (onMachine !== undefined) {
    const machine = state.machines.get(onMachine);
    if (!machine) return undefined;
    if (machine.status === "draining") return unreachable(leader, unit, onMachine);

    const finding = findingOn(leader, unit, onMachine);
    return finding.code === "unreachable" || isGlobalLoadedOn(view, unit, machine) ? finding : undefined;
  }

  const finding = worstFinding(judgeUnit(leader, record, [record]));
  const isWaiting = finding.code === "unplaced" && finding.state === "pending";
  return isWaiting && isUnplaceable(placer.refusals(unit)) ? undefined : finding;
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
  if (isRestart(rollout) && machine !== undefined && !progress.steps?.[rollout.position]?.isSkipped) {
    for (const unit of units.filter((one) => facts.conditionOf(one, machine))) {
      await controllers.get(machine)?.link?.restart(unit);
    }
  }

  await inTurn(async () => {
    let command: StepCommand;
    try {
      command = await stepCommand(leader, rollout, units, machine !== undefined);
    } catch (error) {
      // The units passed their checks when the rollout began, so a slow check is worth another try.
      if (!(error instanceof FlotillaError) || error.code === "check-too-slow") throw error;
      if (rollout.phase === "updating") {
        return proposeAdvance(leader, rollout, reversal(facts, rollout, describeError(error)));
      }

      const reason = `${rollout.reason}; ${units.join(", ")} could not be rolled back: ${describeError(error)}`;
      return proposeAdvance(leader, rollout, { position: rollout.position + 1, reason });
    }

    await proposeAdvance(leader, rollout, progress, command);
    const left = orphans(view);
    if (left.length > 0) resultOf(await propose(destroyCommand(view, left)));
  });
}

async function stepCommand(
  leader: Leader,
  rollout: Rollout,
  units: readonly string[],
  isGlobal: boolean,
): Promise<StepCommand> {
  const { view } = leader;
  if (isRestart(rollout)) {
    const names = units.filter((unit) => (view.state.units.get(unit)?.desired ?? "inactive") !== "inactive");
    return isGlobal || names.length === 0 ? undefined : restartCommand(view, names);
  }

  const given = units.flatMap((name) => {
    const target = targetOf(view, rollout, name);
    return target ? [{ name, text: target.text, files: target.files ?? [] }] : [];
  });

  let command: StepCommand;
  const options = {
    desired: undefined,
    replace: true,
    acceptsDataLoss: rollout.acceptsDataLoss,
    isStep: true,
  };
  if (given.length > 0) {
    await submitUnits(leader, given, options, async (submission) => {
      const { onTrial: _, ...unverified } = submission;

      // The verifier and `again` would affect all machines of a global unit at once.
      if (isGlobal) command = { ...unverified, again: [] };
      else command = rollout.phase === "reverting" ? unverified : submission;

      return [];
    });
  }

  return command;
}

export const hooks: ControllerHooks = {
  controllers: [
    { name: "rollouts", watches: ["units"], create: createRollouts },
    { label: "verifier", watches: ["units"], create: createVerifier },
  ],
};
