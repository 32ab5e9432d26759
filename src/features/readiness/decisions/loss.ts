// Predicts what would happen if a machine failed now. The leader's real decisions run on a copy of the state, so the
// prediction cannot differ from them. The result says for each group where it would go and after how long, or why no
// machine would take it.

import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { decideTakeover, takeoverInMs, whyNoFailover } from "../../../core/leader/decisions/machine-loss.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { electionSlowdown, isEndless } from "../../../core/lease/bound.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import type { Draft, InPieces } from "../../../core/schedule/draft.ts";
import { isGlobalLoadedOn, refuseGlobal } from "../../../core/schedule/fleet-rules.ts";
import type { Refusal } from "../../../core/schedule/refusal.ts";
import { choosePlacement, updateFailoverTargets } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { hasUnrecordedState } from "../../datasets/decisions/data-loss.ts";
import { whyOverloaded } from "../../memory/decisions/room.ts";

/** The predicted effect of losing a machine now. */
export interface Loss {
  /** From the loss until the first units may start elsewhere, in milliseconds. */
  readonly takeoverMs: number;
  readonly groups: readonly GroupLoss[];
}

/** The launched units of one group that are on the machine. */
export interface GroupLoss {
  readonly units: readonly string[];
  /** As for the machine, with the FailoverDelay= of the group. */
  readonly takeoverMs?: number | undefined;
  /** The failover target of the whole group; undefined if some units could not be placed. */
  readonly to: string | undefined;
  /** Why the remaining units could not be placed. */
  readonly refusals: readonly Refusal[];
  /** Why the target would have too little memory, with everything that fails over to it. */
  readonly overload?: string | undefined;
}

/** The time to detect the loss of the leader and elect a new one, in milliseconds. */
const ELECTION_MS = 1_000;

/**
 * Simulates the loss of a machine by running the leader's decisions on a copy of the cluster, assuming that the machine
 * is fenced. `hasLeader`: the leader runs there, so an election comes first.
 */
export function* simulateLoss(now: Situation, draft: Draft, id: string, hasLeader: boolean): InPieces<Loss> {
  const { view } = draft;
  const groups = launchedGroupsOn(view, id);
  const lastCopies = lastCopiesOn(view, id);
  draft.do({ kind: "suspect", machine: id, reason: "simulated failure" }, now.wallMs);
  assumeLocalState(draft, id);

  const machine = view.state.machines.get(id);
  if (machine) updateFailoverTargets(view, machine);

  const after = afterLoss(now, view, id, hasLeader);
  const waitMs = (unit?: string) => after.nowMs - now.nowMs + (takeoverInMs(after, id, unit) ?? 0);
  const waits = groups.map((units) => Math.max(...units.map(waitMs)));

  // The bound is a fraction of a millisecond, and may be rounded down.
  const lastMs = waitMs() + 1;
  const { task } = decideTakeover({ ...after, nowMs: now.nowMs + lastMs }, id);
  const released = new Set<string>();

  for (const loss of task?.do === "take-over" ? task.losses : []) {
    draft.do(loss, now.wallMs + lastMs);
    for (const { unit } of loss.held.units) released.add(unit);
  }

  const refused = yield* placeAll(draft, released);
  const found = groups.map((units, i) =>
    machine && isEndless(waits[i])
      ? manualFailover(units, machine)
      : { ...prospectOf(view, units, id, refused), takeoverMs: waits[i] },
  );

  draft.undo();
  return { takeoverMs: Math.min(lastMs - 1, ...waits), groups: [...found, ...lastCopies] };
}

/** A silent machine cannot tell whether a job has just written its first files, so the leader assumes that it has. */
function assumeLocalState({ view, do: perform }: Draft, machine: string): void {
  for (const unit of [...view.placedOn(machine)]) {
    const placement = view.state.placements.get(unit);
    if (!placement || !hasUnrecordedState(view, unit)) continue;

    const stay = placementNumberOf(placement);
    perform({ kind: "newest-data", unit, machine, stay, origin: "kept", isMarked: false });
  }
}

const manualFailover = (units: readonly string[], machine: MachineRecord): GroupLoss => ({
  units,
  to: undefined,
  refusals: [{ machine: null, constraint: "FailoverDelay", message: whyNoFailover(machine) }],
});

function launchedGroupsOn({ state, catalog, placedOn }: View, machine: string): readonly string[][] {
  const here = placedOn(machine);
  const groups = new Set([...here].map((unit) => catalog.group(unit)));

  // Units that have completed or were abandoned do not count.
  const runs = (unit: string) => state.units.get(unit)?.desired === "launched" && !state.rests.has(unit);
  return [...groups]
    .filter((group) => group.some(runs))
    .map((group) => group.filter((unit) => here.has(unit)));
}

/** The global units that run on no other machine. They do not fail over. */
function lastCopiesOn(view: View, id: string): GroupLoss[] {
  const { state, catalog } = view;

  const isOn = (machine: MachineRecord, unit: string) =>
    machine.status === "up" && isGlobalLoadedOn(view, unit, machine);

  const machines = [...state.machines.values()];
  const others = machines.filter((machine) => machine.id !== id);
  return [...catalog.globals].flatMap((unit) => {
    const isHere = machines.some((machine) => machine.id === id && isOn(machine, unit));
    if (state.units.get(unit)?.desired !== "launched" || !isHere) return [];
    if (others.some((machine) => isOn(machine, unit))) return [];

    const reasons = others.flatMap((machine) => refuseGlobal(view, unit, machine) ?? []);
    return [{ units: [unit], to: undefined, refusals: reasons }];
  });
}

/** The leader's view at the time when it may fail the machine over. A new leader does not know of earlier renewals. */
function afterLoss(now: Situation, view: View, id: string, hasLeader: boolean): Situation {
  const seen = now.machines.get(id);
  const nowMs = now.nowMs + (hasLeader ? ELECTION_MS * electionSlowdown(now.view.state.lease) : 0);
  const lease = hasLeader ? { sentUntilMs: () => undefined } : seen?.lease;

  return {
    ...now,
    view,
    nowMs,
    stall: undefined,
    electedMs: hasLeader ? nowMs : now.electedMs,
    machines: new Map(seen && lease ? [[id, { ...seen, phase: "away", lease }]] : []),
    suspectedSinceMs: (machine) => now.suspectedSinceMs(machine) ?? (machine === id ? nowMs : undefined),
  };
}

/**
 * Places units as the placer does: it decides all placements before the first is committed, and then retries the rest.
 * Returns why groups remain unplaced, by unit.
 */
function* placeAll(
  { view, do: perform }: Draft,
  units: Iterable<string>,
): InPieces<ReadonlyMap<string, readonly Refusal[]>> {
  const refused = new Map<string, readonly Refusal[]>();
  for (let left = new Set(units); left.size > 0;) {
    const decisions = [];
    for (const unit of left) {
      yield;
      const choice = choosePlacement(view, unit);
      for (const one of view.catalog.group(unit)) {
        left.delete(one);
        refused.set(one, choice.kind === "refused" ? choice.refusals : []);
      }

      if (choice.kind !== "place") continue;

      const { machine, units } = choice.decision;
      for (const placed of units) view.expect(placed.unit, machine);
      decisions.push(choice.decision);
    }

    left = new Set();
    for (const decision of decisions) {
      const { ok } = perform(decision);
      for (const { unit } of decision.units) view.expect(unit, undefined);

      const [first] = decision.units;
      if (ok && first) {
        for (const unit of view.catalog.group(first.unit)) {
          if (!view.state.placements.has(unit)) left.add(unit);
        }
      }
    }
  }

  return refused;
}

function prospectOf(
  view: View,
  units: readonly string[],
  from: string,
  refused: ReadonlyMap<string, readonly Refusal[]>,
): GroupLoss {
  const homeOf = (unit: string) => view.state.placements.get(unit)?.machine;
  const [to] = new Set(units.map(homeOf));
  if (to !== undefined && to !== from && units.every((unit) => homeOf(unit) === to)) {
    return { units, to, refusals: [], overload: whyOverloaded(view, units, to) };
  }

  if (view.state.maintenance) {
    const message = "failover is suspended in maintenance mode; run flotillactl maintenance off";
    return { units, to: undefined, refusals: [{ machine: null, constraint: "maintenance", message }] };
  }

  // The units of one group share their refusals.
  const why = [...new Set(units.flatMap((unit) => refused.get(unit) ?? []))];
  const others = [...view.state.machines.values()].filter(({ id }) => id !== from);
  const against = (machine: MachineRecord) => refusals(view, units, machine);

  // A unit that waits for its own machine was not tried elsewhere.
  const reasons = why.length > 0 ? why : others.flatMap(against);
  return { units, to: undefined, refusals: reasons.filter(({ machine }) => machine !== from) };
}
