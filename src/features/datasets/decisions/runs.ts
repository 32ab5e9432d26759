// Dates the runs of backup units for the cluster's records, which are on the leader's clock.

import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { ObservedRun } from "../../../core/reconcile/observed-units.ts";
import type { BackupSucceeded } from "../state/backups.ts";

/** When a run began, by the leader's clock as it is now; 0 if there is no run. */
export const startOf = ({ nowMs, wallMs }: Situation, run: ObservedRun | undefined): number =>
  run ? Math.round(wallMs - nowMs + run.beganMs) : 0;

export function datesOf(now: Situation, run: ObservedRun): Pick<BackupSucceeded, "startedAt" | "ownAt"> {
  return { startedAt: startOf(now, run), ownAt: run.startedAtMs };
}
