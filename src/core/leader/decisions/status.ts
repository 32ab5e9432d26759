// The status of a unit combines the replicated state, what systemd reports, and the checks of features. This file
// collects those facts for one unit on one machine, and passes them to `unitStatus`, which has the rules.

import type { ClusterState } from "../../cluster/state.ts";
import { activationOn } from "../../reconcile/activation.ts";
import type { Seen } from "../../reconcile/plan.ts";
import { openReload, openRequest } from "../../reconcile/requests.ts";
import { firstAnswer } from "../../schedule/hooks.ts";
import { recordOn, type View } from "../../schedule/view.ts";
import { type StatusFacts, servingStatus, type UnitStatus, unitStatus } from "../../unit/status.ts";
import { isPart } from "../../unit/unit.ts";
import type { Situation } from "./situation.ts";

type Observations = Pick<Situation, "view" | "machines">;

/**
 * The sources of what systemd does not know. Features add theirs to this interface, and only their hooks read them. Without them, a
 * status describes only the process.
 */
// biome-ignore lint/suspicious/noEmptyInterface: features extend it by declaration merging
export interface Checks {}

/** The status of a unit's last requested start on a machine; without a machine, it is not placed. */
export function statusOn(
  now: Observations,
  unit: string,
  machine: string | undefined,
  checks?: Checks,
): UnitStatus {
  const { state } = now.view;
  const host = now.machines.get(machine ?? "");
  const seen = host?.units?.of(unit);

  return unitStatus({
    systemd: machine === undefined ? "unplaced" : systemdOn(now, unit, machine),
    start: seen && machine !== undefined ? startOn(state, unit, machine, seen) : undefined,
    rest: state.rests.get(unit)?.kind,
    stepProblem: seen && host?.unitProblem(unit),
    health: checks && firstAnswer((hooks) => hooks.healthOf?.(state, checks, unit, machine, false)),
    role: checks && firstAnswer((hooks) => hooks.roleOf?.(checks, unit)),
  });
}

/** The status that decides where clients are sent. A service that keeps crashing gets them while it runs. */
export const servingStatusOn = (
  now: Observations,
  unit: string,
  machine: string,
  checks?: Checks,
): UnitStatus =>
  servingStatus({
    systemd: systemdOn(now, unit, machine),
    health: checks && firstAnswer((hooks) => hooks.healthOf?.(now.view.state, checks, unit, machine, true)),
  });

function systemdOn({ machines }: Observations, unit: string, machine: string): StatusFacts["systemd"] {
  const seen = machines.get(machine)?.units?.of(unit);
  return seen ? { active: seen.active ?? "inactive", sub: seen.state?.sub ?? "" } : "unreachable";
}

/** Undefined for a unit that is not launched, except while a release or restart replaces its process. */
export function startOn(
  state: ClusterState,
  unit: string,
  machine: string,
  seen: Seen,
): StatusFacts["start"] {
  const record = recordOn(state, unit, machine);
  if (!record) return undefined;

  const request = isPart(unit) ? undefined : openRequest({ ...record.requests, stop: undefined }, seen)?.kind;
  const isResumed = seen.request?.isInterrupted;

  // A unit that is starting or crashing is better described by its process.
  if (openReload(record.requests, seen) !== undefined && seen.active !== "activating" && !seen.isStarting)
    return "due";

  if (record.desired !== "launched") {
    return request || isResumed ? "due" : seen.isStarting ? "under-way" : undefined;
  }

  if (state.rests.has(unit)) return "done";
  if (request === "start" || seen.started !== (state.placements.get(unit) ?? record).generation) return "due";
  return seen.isStarting ? "under-way" : "done";
}

/** The progress of the last requested stop. Undefined if there is none, or if it waits for the units that require `unit`. */
export function stopOn(view: View, unit: string, machine: string, seen: Seen): "due" | "done" | undefined {
  const record = recordOn(view.state, unit, machine);
  const requests =
    record?.requests?.stop === undefined ? undefined : activationOn(view, machine, record).requests;

  if (requests?.stop === undefined) {
    return undefined;
  }

  return openRequest(requests, seen)?.kind === "stop" ? "due" : "done";
}
