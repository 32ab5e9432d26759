import type { Observed, UnitView } from "../../../api/contract/unit.ts";
import { servingStatusOn } from "../../../api/contract/unit-status.ts";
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

export const describeCheck = (heading: string, { command, reason, output }: CheckFailure): string[] => [
  `${heading}: ${command}: ${reason}`,
  ...output.map((line) => `    | ${line}`),
];
