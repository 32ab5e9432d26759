// A user who wants nightly backups is apt to write DataInterval=1d. The default of MaxDataLoss= is five intervals, so a
// failover would then restore the data of up to five days ago without asking.

import type { Unit } from "../../../core/unit/unit.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import { DEFAULT_INTERVAL_MS, maxSnapshotAgeMs } from "../options/data.ts";

/** A warning if DataInterval= raises the loss that a failover accepts above the usual default. */
export function describeRaisedLoss({ flotilla: { data, maxDataLossMs, primary } }: Unit): string | undefined {
  // A replica set fails over to another instance, not to a snapshot.
  if (!data?.hasOwnInterval || maxDataLossMs !== undefined || primary) return undefined;

  const limitMs = maxSnapshotAgeMs(data.intervalMs);
  const usualMs = maxSnapshotAgeMs(DEFAULT_INTERVAL_MS);
  if (limitMs <= usualMs) return undefined;

  const problem = `the long DataInterval= lets a failover lose up to ${formatTimeSpan(limitMs)} of writes without asking, instead of ${formatTimeSpan(usualMs)}`;
  const standby = data.standby ? "" : " and DataStandby=";
  return `${problem}; for infrequent backups, replace it with DataBackupInterval=${standby}; to accept the loss, set MaxDataLoss=`;
}
