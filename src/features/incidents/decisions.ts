import type { Command } from "../../core/cluster/command.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, statusOn } from "../../core/leader/decisions/status.ts";
import type { Verdict } from "../../core/leader/queue.ts";

/** The outage of a service ends when it passes its checks. Only the leader sees that moment, so it is recorded. */
export function decideOutageEnd(now: Situation, checks: Checks, unit: string): Verdict<Command> {
  const { state, catalog } = now.view;
  if (!state.downSince.has(unit)) return {};
  const machine = now.view.homeOf(unit);
  const { code } = statusOn(now, unit, machine, checks);
  if (state.units.get(unit)?.desired !== "launched" || catalog.globals.has(unit) || code === "done")
    return { task: { kind: "outage-ended", unit, machine: null } };
  return machine !== undefined && code === "running" ? { task: { kind: "outage-ended", unit, machine } } : {};
}
