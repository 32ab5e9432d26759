import type { Decision } from "../../../core/cluster/command.ts";
import { supports } from "../../../core/format.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { hasRegressed } from "../state/succession.ts";
import { othersOf, primaryReport, reportOf, type SetSituation } from "./instances.ts";

/** A disk that is reverted by less than this, and the age of its last report, goes unnoticed. */
const PROGRESS_MS = 10_000;

/**
 * Records the primary's timeline at once, and the progress of the disks at intervals (replica-sets.md, rules 7 and 8).
 * `recordedMs` is when this leader last did so.
 */
export function decideProgress(now: SetSituation, recordedMs: number | undefined): Verdict<Decision> {
  const { set, template } = now;
  const primary = primaryReport(now);
  if (!set || !primary || !supports(now.view.state, "replica-progress")) return {};
  const { epoch, seats } = set;
  const standbys = othersOf(now, set.primary).flatMap((unit) => {
    const report = reportOf(now, unit);
    const isFollowing = report?.role === "standby" && report.epoch === epoch && !report.isClosed;
    return isFollowing ? [{ unit, position: report.position }] : [];
  });
  // The primary's own position may lie within a record, which a crash would discard.
  const ends = standbys.map(({ position }) => position).filter((position) => position <= primary.position);
  const own = ends.length > 0 ? [{ unit: set.primary ?? "", position: Math.max(...ends) }] : [];
  const disks = [...own, ...standbys].flatMap(({ unit, position }) => {
    const seat = seats[unit];
    const isNews = !seat?.reached || hasRegressed({ epoch, position }, seat.reached);
    return seat?.isJoining === false && isNews ? [{ disk: seat.disk, position }] : [];
  });
  const { timeline } = primary;
  const isUnrecorded = !set.branches.some((branch) => branch.epoch === epoch && branch.timeline);
  if (timeline && isUnrecorded)
    return { task: { kind: "replica-progress", template, epoch, timeline, disks } };
  if (disks.length === 0) return {};
  const againMs = recordedMs === undefined ? 0 : recordedMs + PROGRESS_MS - now.nowMs;
  return againMs > 0 ? { againMs } : { task: { kind: "replica-progress", template, epoch, disks } };
}
