// Decides what the leader records so that an outage can be explained later: why a machine has rebooted, and when a
// service was healthy again.

import type { Command } from "../../core/cluster/command.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, statusOn } from "../../core/leader/decisions/status.ts";
import type { Verdict } from "../../core/leader/queue.ts";
import { type RebootCause, rebootCauses } from "./state.ts";

/** The ID of the boot that a machine has just left, unless an event explains its end. */
export function unexplainedBoot(state: ClusterState, id: string): string | undefined {
  const { suspected, bootId } = state.machines.get(id) ?? {};
  if (!suspected || suspected.bootId === bootId) {
    return undefined;
  }

  const last = state.events.findLast(
    ({ kind, machine }) => machine === id && (kind === "machine-up" || kind === "fence-rebooted"),
  );
  return last?.kind === "machine-up" ? suspected.bootId : undefined;
}

/** The cause in the guards' note, if they wrote it in that boot and did not withdraw it. */
export function rebootCauseIn(note: string, bootId: string): RebootCause | undefined {
  const [writtenIn, cause = ""] = note.trim().split(" ");
  return writtenIn === bootId && Object.hasOwn(rebootCauses, cause) ? (cause as RebootCause) : undefined;
}

/** The outage of a service ends when it passes its checks. Only the leader sees that moment, so it is recorded. */
export function decideOutageEnd(now: Situation, checks: Checks, unit: string): Verdict<Command> {
  const { state, catalog } = now.view;
  if (!state.downSince.has(unit)) return {};

  const machine = now.view.homeOf(unit);
  const { code } = statusOn(now, unit, machine, checks);
  if (state.units.get(unit)?.desired !== "launched" || catalog.globals.has(unit) || code === "done") {
    return { task: { kind: "outage-ended", unit, machine: null } };
  }

  return machine !== undefined && code === "running" ? { task: { kind: "outage-ended", unit, machine } } : {};
}
