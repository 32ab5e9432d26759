import { recordOn } from "../../cluster/rollouts.ts";
import { isGlobalLoadedOn } from "../../schedule/constraint.ts";
import type { Condition } from "../decisions/rollout.ts";
import { judgeOn, judgeTrial, type TrialContext } from "../moves/trials.ts";

const absent: Condition = { kind: "absent" };
const underWay: Condition = { kind: "under-way" };

/** Judges a unit as the verification of a revision does, but does not wait for an unavailable machine. */
export function conditionOf(context: TrialContext, unit: string, onMachine?: string): Condition {
  const { view, controllers, placer } = context;
  const { state } = view;
  const record = state.units.get(unit);
  if (record?.desired !== "launched") return absent;
  const machine = state.machines.get(onMachine ?? state.placements.get(unit)?.machine ?? "");
  const controller = controllers.get(machine?.id ?? "");
  // A restart passes through the state "failed" if the former process exits with an error.
  if (controller?.units?.of(unit).isStarting) return underWay;
  if (onMachine !== undefined) {
    if (machine?.status !== "up" || !isGlobalLoadedOn(view, unit, machine)) return absent;
    return judgeOn(controller, machine, unit, (recordOn(state, unit, onMachine) ?? record).generation);
  }
  const condition = judgeTrial(context, [record]);
  const refusals = machine ? [] : placer.refusals(unit);
  const isUnplaceable = refusals.length > 0 && refusals.every(({ constraint }) => constraint !== "takeover");
  return condition.kind === "under-way" && isUnplaceable ? absent : condition;
}
