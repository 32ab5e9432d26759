import { failoverDelayMs } from "../../../core/schedule/failover-delay.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import { type FollowMethod, followMethod } from "../state/succession.ts";
import { connectionOf, isInSync, othersOf, primaryReport, reportOf, type SetSituation } from "./instances.ts";

/** How long a standby may stay disconnected without replaying anything, in milliseconds. */
const STUCK_MS = 15_000;

/** Whether a standby neither connects nor advances, although the primary answers. */
export function isStuck(now: SetSituation, unit: string): boolean {
  const [own, primary] = [now.heard(unit), now.heard(now.set?.primary ?? "")];
  if (own?.report?.role !== "standby" || !primary || connectionOf(now, unit)) return false;
  if (primary.failure !== undefined || primary.report?.isClosed) return false;
  // A primary that is cut off from its standbys is replaced after the delay, and they can then follow as they are.
  const limitMs = STUCK_MS + failoverDelayMs(now.view, unit);
  return primary.atMs - Math.max(own.sinceMs, own.connectedMs ?? 0, primary.sinceMs) > limitMs;
}

/** The rebuild without which an instance cannot follow the primary. */
export function neededRebuild(
  now: SetSituation,
  set: ReplicaSetRecord,
  unit: string,
): FollowMethod | undefined {
  const report = reportOf(now, unit);
  if (!report || ["primary", "starting", "rebuilding"].includes(report.role)) return undefined;
  if (report.role === "empty") return "clone";
  if (report.role === "foreign" || report.data !== set.data) return "replace";
  if (report.role === "sealed" && report.promised === set.epoch) {
    const method = followMethod(set.branches, set.epoch, report);
    return method === "stream" ? undefined : method;
  }
  // With nothing to replay, it needs a part of the log that is gone, or has a history that the primary lacks.
  return report.epoch === set.epoch && report.isIdle && isStuck(now, unit) ? "clone" : undefined;
}

/** The most that an instance can hold of the primary's log; -1 without any. */
function heldBy(now: SetSituation, set: ReplicaSetRecord, unit: string): number {
  const report = reportOf(now, unit);
  if (!report || ["empty", "foreign"].includes(report.role) || report.data !== set.data) return -1;
  if (report.isClosed && report.role !== "sealed") return primaryReport(now)?.position ?? 0;
  const fork = set.branches.find(({ epoch }) => epoch === set.epoch)?.fork ?? 0;
  return report.epoch === set.epoch ? report.position : Math.min(report.position, fork);
}

/**
 * How the instance may be rebuilt now; undefined while it waits for the other standby (replica-sets.md, rule 9). The shorter log
 * goes first, and data are overwritten only while the other standby holds at least as much.
 */
export function permittedRebuild(
  now: SetSituation,
  set: ReplicaSetRecord,
  unit: string,
): FollowMethod | undefined {
  const needed = neededRebuild(now, set, unit);
  const other = othersOf(now, set.primary).find((each) => each !== unit) ?? "";
  const [held, heldByOther] = [heldBy(now, set, unit), heldBy(now, set, other)];
  const isFirst = held < heldByOther || (held === heldByOther && unit < other);
  const { report, failure, sinceMs = 0 } = now.heard(other) ?? {};
  // A standby whose rebuild fails must not keep the other one from acknowledging writes.
  const isWorking = report !== undefined && failure === undefined && report.problem === undefined;
  if (isWorking && (report.role === "rebuilding" || (!isFirst && neededRebuild(now, set, other))))
    return undefined;
  if (held < 0 || needed === "replace") return needed;
  const isFollowing =
    failure === undefined && report?.role === "standby" && report.epoch === set.epoch && !report.isClosed;
  const isCovered =
    (connectionOf(now, other)?.position ?? -1) >= held ||
    (isFollowing && isFirst) ||
    (isInSync(now, other) && reportOf(now, unit)?.isClosed === true);
  if (isCovered && report && heldByOther >= 0) return needed;
  // The other standby is about to catch up, or to get stuck as well.
  const isAwaited = isWorking && now.nowMs - sinceMs < 2 * STUCK_MS + failoverDelayMs(now.view, other);
  return isAwaited ? undefined : "replace";
}
