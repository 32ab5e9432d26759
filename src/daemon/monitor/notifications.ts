import {
  describeProblem,
  needsAttention,
  type Problem,
  type Severity,
  subjectOf,
} from "../../api/contract/problem.ts";
import { type EventId, formatId } from "../../api/views/event.ts";
import { type ClusterEvent, worded } from "../../core/cluster/events.ts";
import { nameMachines } from "../../core/cluster/machine-names.ts";
import type { HistoryEntry } from "../../core/cluster/placement-history.ts";
import type { ClusterState } from "../../core/cluster/state.ts";

/** One entry of a webhook request: see docs/reference/metrics.md. */
export interface Notification {
  readonly id: string;
  readonly kind: string;
  readonly status: "occurred" | "firing" | "resolved";
  readonly severity: Severity;
  readonly subject: string;
  readonly at: string;
  readonly message: string;
}

type History = Pick<ClusterState, "events" | "stays" | "machines">;

/** Returns a notification if the event is a failover or a loss of data. */
export function notificationOf(history: History, event: ClusterEvent, id: EventId): Notification | undefined {
  const { unit = "", at } = event;
  const [previous, current] = (history.stays.get(unit) ?? []).filter(({ since }) => since <= at).slice(-2);
  const occurred = (kind: string, severity: Severity, message: string): Notification => ({
    id: formatId(id),
    kind,
    status: "occurred",
    severity,
    subject: unit,
    at: new Date(at).toISOString(),
    message: nameMachines(message, history.machines).replace(/ \([0-9a-f]{32}\)/g, ""),
  });
  // The very first placement has no earlier writes to lose.
  const missingMs = current ? current.missingMs : (previous?.missingMs ?? 0);
  const lacksWrites = event.kind === "data-restored" && missingMs !== 0;
  if (lacksWrites || event.kind === "data-stale" || event.kind === "data-left")
    return occurred("data-loss", "critical", worded(event).message);
  if (event.kind === "primary-forced") return occurred("data-loss", "critical", worded(event).message);
  if (event.kind === "failed-over") return occurred("failover", "warning", worded(event).message);
  if (event.kind !== "placed" || !previous || !current || !wasForcedOut(history, unit, previous))
    return undefined;
  const route = `from machine ${previous.machine} to machine ${current.machine}`;
  return occurred("failover", "warning", `failing over ${unit} ${route}: ${previous.left?.why}`);
}

/** Whether a launched unit left its machine because the machine or the unit failed, and not by plan. */
function wasForcedOut(
  { events }: History,
  unit: string,
  { machine, since, leaving, left }: HistoryEntry,
): boolean {
  if (!left || left.awayFrom === null) return false;
  if (left.proof !== "stopped") return true;
  const during = events.filter(
    (event) => event.machine === machine && event.at >= since && event.at <= left.at,
  );
  if (!leaving) return during.some(({ kind }) => kind === "draining");
  const last = during.findLast(
    (event) => event.unit === unit && ["failed", "unhealthy", "healthy", "restarted"].includes(event.kind),
  );
  return last?.kind === "failed" || last?.kind === "unhealthy";
}

/** Longer than a failover, so that its intermediate states are not reported. */
const FIRE_AFTER_MS = 15_000;
/** Longer than an election, and about as long as exclusive units keep running without a leader. */
const QUORUM_AFTER_MS = 3_000;
/** A unit that crashes repeatedly, or a backup that is retried, looks healthy in between. */
const RESOLVE_AFTER_MS = 15_000;

const delayOf = ({ kind }: Problem): number =>
  kind === "backup-failed" ? 0 : kind === "no-quorum" ? QUORUM_AFTER_MS : FIRE_AFTER_MS;

/**
 * Turns successive verdicts into notifications, once when a problem has lasted and once when it is over. A member that does not
 * lead can judge only quorum: it forgets the other problems, which the new leader reports again.
 */
export function createProblemTracker(member: string) {
  const open = new Map<string, { problem: Problem; firstMs: number; lastMs: number; isFiring: boolean }>();
  return (problems: readonly Problem[], isLeader: boolean, nowMs: number, wallMs: number): Notification[] => {
    for (const problem of problems.filter(needsAttention)) {
      const key = `${problem.kind}/${subjectOf(problem)}`;
      open.set(key, { firstMs: nowMs, isFiring: false, ...open.get(key), problem, lastMs: nowMs });
    }
    const notifications: Notification[] = [];
    for (const [key, entry] of open) {
      const { problem, firstMs, lastMs, isFiring } = entry;
      const notify = (status: Notification["status"]) =>
        notifications.push({
          id: `${member}/${key}/${wallMs}`,
          kind: problem.kind,
          status,
          severity: problem.severity,
          subject: subjectOf(problem),
          at: new Date(wallMs).toISOString(),
          message: `${describeProblem(problem)}${problem.kind === "no-quorum" ? ` (as seen by member ${member})` : ""}`,
        });
      if (!isLeader && problem.kind !== "no-quorum") open.delete(key);
      else if (nowMs - lastMs >= RESOLVE_AFTER_MS) {
        open.delete(key);
        if (isFiring) notify("resolved");
      } else if (!isFiring && lastMs - firstMs >= delayOf(problem)) {
        entry.isFiring = true;
        notify("firing");
      }
    }
    return notifications;
  };
}
