// A failover that cannot work should be reported before it is needed. So the leader checks from time to time where
// units could not start, and simulates the loss of each machine. This file does that work, in time slices.

import { callByAddress, nameMachines } from "../../../core/cluster/machine-names.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { draftOf, type InPieces } from "../../../core/schedule/draft.ts";
import type { View } from "../../../core/schedule/view.ts";
import { sleep } from "../../../util/clock.ts";
import { nestedMountsOf } from "../../containers/scripts/pinned-mounts.ts";
import { whyNoRoom } from "../../datasets/decisions/pool-space.ts";
import { replicaSetOf } from "../../replica-sets/decisions/hooks.ts";
import { type GroupLoss, type Loss, simulateLoss } from "../decisions/loss.ts";
import { representativeOf, unintendedRefusals } from "../decisions/obstacles.ts";
import {
  type Answers,
  judgeStart,
  type StartCheck,
  startCheckOf,
  withoutDeliveries,
  withoutLinks,
} from "../decisions/start.ts";
import { askMachines, inspectTargets, type TargetInspections } from "./inspection.ts";

const SLICE_MS = 5;

/** Each of a hundred machines can have its own reason. */
const REASONS_MAX = 3;

/** Runs computations in time slices, so that leases are renewed meanwhile, and adds up their time. */
export function createSlicer({ clock }: Leader) {
  let busyMs = 0;
  return {
    busyMs: () => busyMs,
    run: async <T>(work: InPieces<T>): Promise<T> => {
      for (;;) {
        const beganMs = clock.now();
        let piece = work.next();
        while (!piece.done && clock.now() < beganMs + SLICE_MS) piece = work.next();
        busyMs += clock.now() - beganMs;
        if (piece.done) return piece.value;

        await sleep(clock, 0);
      }
    },
  };
}

type Slicer = ReturnType<typeof createSlicer>;

/** Updates `view.obstructed` for these units. Returns their checks; undefined if no machine responded. */
export async function surveyStarts(
  leader: Leader,
  units: readonly string[],
  { run }: Slicer = createSlicer(leader),
): Promise<ReadonlyMap<string, StartCheck> | undefined> {
  const { view, controllers } = leader;
  const checks = await run(readChecks(view, units));
  if (checks.size === 0) return checks;

  const own = [...checks.values()].map(withoutDeliveries).map(withoutLinks);
  const machines = [...controllers.keys()].filter((id) => view.state.machines.get(id)?.status === "up");
  const answers = await askMachines(controllers, machines, () => own);
  await run(recordObstructions(view, own, answers));

  return answers.size > 0 ? checks : undefined;
}

function* readChecks(view: View, units: readonly string[]): InPieces<Map<string, StartCheck>> {
  const checks = new Map<string, StartCheck>();
  for (const unit of units) {
    const check = startCheckOf(view, unit, nestedMountsOf(view, unit));
    if (check) checks.set(unit, check);
    yield;
  }

  return checks;
}

function* recordObstructions(
  view: View,
  checks: readonly StartCheck[],
  answers: ReadonlyMap<string, Answers>,
): InPieces<void> {
  for (const check of checks) {
    // Some needs are relative to the unit's machine. If that has failed, its failover depends on the earlier findings.
    const source = answers.get(view.homeOf(check.unit) ?? "");
    const machines = new Set(view.obstructed.get(check.unit));
    for (const [id, target] of answers) {
      if (judgeStart([check], target, source).obstacles.length > 0) machines.add(id);
      else if (source) machines.delete(id);
    }

    if (machines.size > 0) view.obstructed.set(check.unit, machines);
    else view.obstructed.delete(check.unit);

    yield;
  }
}

/** Does the work of `ready`. Returns the input of `updateObstacles`; undefined if no machine responded. */
export async function surveyFailovers(
  leader: Leader,
  slicer: Slicer,
): Promise<Map<string, string | undefined> | undefined> {
  const { view, controllers } = leader;
  const found = new Map<string, string | undefined>();
  if (view.state.machines.size < 2) return found;

  const checks = await surveyStarts(leader, [...view.state.placements.keys()], slicer);
  if (!checks) return undefined;

  const losses = await slicer.run(simulateLosses(leader));
  const inspections = await inspectTargets(view, controllers, losses, {
    checkOf: (unit) => checks.get(unit),
    needsStartTimes: false,
  });

  for (const [from, { groups }] of losses) {
    for (const group of groups) {
      const unit = representativeOf(view, group.units);
      if (unit === undefined) continue;

      const message = describeObstacles(leader, group, from, inspections).slice(0, REASONS_MAX).join("; ");
      if (message !== "") found.set(unit, nameMachines(message, view.state.machines));
      else if (inspections.silent.some((id) => id === group.to)) found.set(unit, undefined);
    }
  }

  return found;
}

function* simulateLosses({ view, situation }: Leader): InPieces<Map<string, Loss>> {
  const now = situation();
  const draft = yield* draftOf(view);
  const losses = new Map<string, Loss>();

  for (const { id, status } of [...draft.view.state.machines.values()]) {
    if (status === "up") losses.set(id, yield* simulateLoss(now, draft, id, false));
  }

  return losses;
}

function describeObstacles(
  { view, situation, startOrder }: Leader,
  group: GroupLoss,
  from: string,
  inspections: TargetInspections,
): string[] {
  const { units, to, overload = [] } = group;

  const describe = ({ machine, message }: { machine: string | null; message: string }): string => {
    const record = view.state.machines.get(machine ?? "");
    return record ? `on ${callByAddress(record)}, ${message}` : message;
  };

  // A replica set reports the state of its standbys itself.
  if (units.some((unit) => replicaSetOf(view, unit) !== undefined)) {
    return inspections
      .routing(units)
      .filter(({ isObstacle }) => isObstacle)
      .map(describe);
  }

  if (to === undefined) return unintendedRefusals(view, group).map(describe);

  const mounts = [...inspections.problems(units, to)].map(
    ([unit, why]) => `${unit} cannot be mounted: ${why}`,
  );

  return [
    ...[...inspections.start(units, from, to).obstacles, ...mounts, overload]
      .flat()
      .map((message) => describe({ machine: to, message })),
    ...units.flatMap((unit) => whyNoRoom(situation(), unit) ?? []),
    ...units.flatMap((unit) => startOrder.whyStranded(unit) ?? []),
  ];
}
