import { isNewStamp } from "../../cluster/units.ts";
import { supports } from "../../format.ts";
import type { MachineLink } from "../../machine/link.ts";
import type { ObservedUnits } from "../../reconcile/observed-units.ts";
import type { Step } from "../../reconcile/plan.ts";
import type { LeaderContext } from "../context.ts";
import { resultOf } from "../propose.ts";

/**
 * systemd keeps the last run of a timer with Persistent= on the machine's disk. The cluster keeps a copy and gives it to the
 * timer's next machine, where systemd then catches up on a missed date and does not repeat an earlier one.
 */
export interface TimerStamps {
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
    const placement = isPersistent && supports(state, "timer-stamps") && state.placements.get(unit);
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
      const stampMs = await link.advanceStamp(unit, state.timers.get(unit));
      if (stampMs !== undefined && isNewStamp(state, unit, stampMs, clock.wall()))
        resultOf(await propose({ kind: "timer-stamp", unit, stampMs }), unit);
      exchanged.set(unit, before);
    },
  };
}
