import type { Leader } from "../../../core/leader/leader.ts";
import { isGlobalLoadedOn } from "../../../core/schedule/constraint.ts";
import { statusWith, worstOf } from "../../../core/unit/status.ts";
import type { Condition } from "../decisions/rollout.ts";
import { judgeUnit } from "./trials.ts";
import { findingOn, unreachable } from "./verification.ts";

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
