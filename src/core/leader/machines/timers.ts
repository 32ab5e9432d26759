// Each date of a timer runs once in the cluster, wherever the timer is placed. The lease keeps two machines from having the
// timer at once, and its stamp keeps the next machine from repeating a date.

import type { Decision } from "../../cluster/command.ts";
import type { ClusterState } from "../../cluster/state.ts";
import { isNewStamp } from "../../cluster/units.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import type { Step } from "../../reconcile/plan.ts";
import { delayClassOf, isLeasedTimer } from "../../schedule/exclusive.ts";
import type { View } from "../../schedule/view.ts";
import type { LeaderContext } from "../context.ts";
import { resultOf } from "../propose.ts";

/** The decision that makes a timer exclusive, if it was placed on this machine without the lease and can have it now. */
export function leaseDecision(view: View, unit: string, machineId: string): Decision | undefined {
  const { machine, bootId = "", generation = 0, exclusive } = view.state.placements.get(unit) ?? {};
  if (machine !== machineId || exclusive || !isLeasedTimer(view, unit, view.state.machines.get(machine))) {
    return undefined;
  }

  const delayS = delayClassOf(view, unit);
  const held = { machine, bootId, units: [{ unit, generation }] };
  return { kind: "join-lease", held, ...(delayS === undefined ? {} : { delayS }) };
}

/**
 * Until when the dates of a timer count as run. A machine that is only cut off runs them until its lease ends, and cannot report
 * that. For an exclusive timer, such a date is therefore treated like a run that the failure has interrupted.
 */
function stampFor(state: ClusterState, unit: string): number | undefined {
  const recorded = state.timers.get(unit);
  const { machine: id = "", left, delayS } = state.stays.get(unit)?.at(-2) ?? {};
  const mayHaveRun = left?.proof === "lease-bound" || left?.proof === "fence-device";
  if (recorded === undefined || !mayHaveRun || !state.placements.get(unit)?.exclusive) return recorded;

  // After an outage of all members, the release comes long after the end of the lease.
  const { suspected, hold, leaseInForce: lease = state.lease } = state.machines.get(id) ?? {};
  const silentSince = left.awayFrom ?? suspected?.silentSince ?? suspected?.at ?? left.at;
  const delayMs = delayS === undefined ? (lease.failoverDelayMs ?? 0) : delayS * 1000;
  const leaseMs = (hold?.termMs ?? lease.ttlMs) + delayMs + lease.graceMs;

  return Math.max(recorded, Math.round(Math.min(left.at, silentSince + leaseMs)));
}

/**
 * systemd keeps the last run of a timer with Persistent= on the machine's disk. The cluster keeps a copy and gives it to the
 * timer's next machine, where systemd then catches up on a missed date and does not repeat an earlier one.
 */
interface TimerStamps {
  /** Whether `exchange` has to come before `step`, or before the work ends if there is no step. */
  isDue(unit: string, step: Step | undefined): boolean;
  /** Gives the cluster and the machine the newer of their two stamps. */
  exchange(unit: string, step: Step | undefined): Promise<void>;
  /** Whether the timer is placed here and the machine has not received its stamp yet. No unit may start it until then. */
  isMissing(unit: string): boolean;
}

export function createTimerStamps(
  { view, propose, clock }: LeaderContext,
  machineId: string,
  link: MachineLink,
  observedUnits: ObservedUnits,
): TimerStamps {
  const { state, catalog } = view;
  const exchanged = new Map<string, { readonly generation: number | undefined; readonly moment: unknown }>();

  /** Changes whenever the timer elapses, and when it has stopped for good. */
  const momentOf = (unit: string, step: Step | undefined): unknown =>
    step?.do === "release" ? step.do : observedUnits.of(unit).state;

  const generationHere = (unit: string): number | undefined => {
    const isPersistent = catalog.get(unit)?.isPersistent ?? state.timers.has(unit);
    const placement = isPersistent && state.placements.get(unit);
    return placement && placement.machine === machineId ? placement.generation : undefined;
  };

  const isMissing = (unit: string): boolean => {
    const generation = generationHere(unit);
    if (generation === undefined) exchanged.delete(unit);
    return generation !== exchanged.get(unit)?.generation;
  };

  return {
    isMissing,
    isDue: (unit, step) => {
      // A stop never waits. The exchange follows it, before the release.
      if (step?.do === "ungate" || step?.do === "stop") return false;
      if (isMissing(unit)) return true;

      const isLast = step === undefined || step.do === "release";
      return isLast && exchanged.has(unit) && exchanged.get(unit)?.moment !== momentOf(unit, step);
    },
    exchange: async (unit, step) => {
      const before = { generation: generationHere(unit), moment: momentOf(unit, step) };
      const stampMs = await link.advanceStamp(unit, stampFor(state, unit));
      if (stampMs !== undefined && isNewStamp(state, unit, stampMs, clock.wall())) {
        resultOf(await propose({ kind: "timer-stamp", unit, stampMs }), unit);
      }

      exchanged.set(unit, before);
    },
  };
}
