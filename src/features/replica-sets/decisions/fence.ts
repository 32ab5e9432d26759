import { isRunning } from "../../../core/reconcile/plan.ts";
import { stayOf } from "../../datasets/state/newest-data.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import { reportOf, type SetSituation } from "./instances.ts";

/** Whether the former primary has provably stopped since the election began (replica-sets.md, rule 2). */
export function hasFormerPrimaryStopped(now: SetSituation, set: ReplicaSetRecord): boolean {
  const { primary, isLeased, election } = set;
  if (primary === null) return true;
  const { placements, loose } = now.view.state;
  const placement = placements.get(primary);
  if (!placement) return isLeased || ![...loose.values()].some((units) => units.includes(primary));
  const stopGeneration = election?.stopGeneration;
  // It was released, which needs a proof, and every later start is as a standby.
  if (isLeased && (stopGeneration === undefined || stayOf(placement) > stopGeneration)) return true;
  const seen = now.machines.get(placement.machine)?.units?.of(primary);
  if (!seen) return false;
  // Processes that wait for a hung disk outlast SIGKILL, but never run again.
  if (seen.state?.sub === "final-sigkill") return true;
  // The leader opens the new gate only after systemd has confirmed the stop.
  if (isLeased) return seen.gate === undefined ? !isRunning(seen) : seen.gate >= (stopGeneration ?? 0);
  return !isRunning(seen) || !["primary", "starting", undefined].includes(reportOf(now, primary)?.role);
}

/** Whether the standbys may be disconnected from the former primary. In a switchover, they first receive its last writes. */
export function maySeal(now: SetSituation, set: ReplicaSetRecord): boolean {
  const { election, primary, isLeased } = set;
  if (hasFormerPrimaryStopped(now, set)) return true;
  // A forced choice does not seal both standbys, so only the stop fences the former primary.
  if (isLeased || election?.seed || election?.acceptsLoss) return false;
  const machine = now.view.state.placements.get(primary ?? "")?.machine ?? "";
  const seen =
    election?.target === undefined ? undefined : now.machines.get(machine)?.units?.of(primary ?? "");
  return !seen || ((seen.started ?? 0) >= (election?.stopGeneration ?? 0) && !seen.isStarting);
}
