// The words for the state of a unit or project, which `ps`, `why`, `top` and the web UI all use.

import type { Observed, UnitView } from "../../../api/contract/unit.ts";
import { isRunning, processStatus, servingStatusOn } from "../../../api/contract/unit-status.ts";
import { isProjectService } from "../../containers/decisions/project-units.ts";
import { PAUSED_REASON } from "../../containers/options/compose.ts";
import type { CheckFailure } from "../routes/contract.ts";

export type ServiceState =
  | "running"
  | "starting"
  | "stopping"
  | "paused"
  | "crashing"
  | "failed"
  | "exited"
  | "stopped"
  | "waiting"
  | "unknown";

/** The state of a service's process on one machine, in one word. The result of its health check is not part of it. */
export function serviceStateOn(unit: UnitView, on: Observed | undefined): ServiceState {
  const isLaunched = unit.desired === "launched";
  switch (servingStatusOn(unit, on).code) {
    case "unreachable":
      return "unknown";
    case "given-up":
    case "process-failed":
      return "failed";
    case "restarting":
      return "crashing";
    case "done":
      return "exited";
  }

  if (!on || on.active === "inactive") {
    if (!isLaunched) return "stopped";
    return on?.start === "done" && unit.pending === null && unit.reasons.length === 0 ? "exited" : "waiting";
  }

  if (on.isCrashing || (unit.health?.code === "crash-loop" && !unit.isGlobal)) return "crashing";
  if (on.active === "activating") return "starting";
  if (on.active === "deactivating") return "stopping";
  if (unit.health?.reason === PAUSED_REASON) return "paused";

  return on.sub === "exited" ? "exited" : "running";
}

/** The most informative observation of a unit: a failed one, or else a running one. */
export const mainObservation = ({ observed }: UnitView): Observed | undefined =>
  observed.find((on) => processStatus(on).state === "failed") ?? observed.find(isRunning) ?? observed[0];

export const isFailing = (unit: UnitView): boolean =>
  servingStatusOn(unit, mainObservation(unit)).state === "failed" ||
  serviceStateOn(unit, mainObservation(unit)) === "crashing";

/** The state of a unit in one word, with the result of its health check. */
export function stateOf(unit: UnitView): string {
  const state = serviceStateOn(unit, mainObservation(unit));
  return state === "running" && unit.health?.status === "unhealthy" ? "unhealthy" : state;
}

/** Whether a member of a project counts towards its state. A network or a volume matters only if it fails. */
export const countsForProject = (unit: UnitView): boolean => isProjectService(unit) || isFailing(unit);

/** `1 crashing, 2 running` */
export function countStates(containers: readonly UnitView[]): string {
  const states = containers.toSorted((a, b) => Number(isFailing(b)) - Number(isFailing(a))).map(stateOf);
  const counts = [...new Set(states)].map(
    (state) => `${states.filter((one) => one === state).length} ${state}`,
  );
  return counts.join(", ") || "no containers";
}

export const describeCheck = (heading: string, { command, reason, output }: CheckFailure): string[] => [
  `${heading}: ${command}: ${reason}`,
  ...output.map((line) => `    | ${line}`),
];
