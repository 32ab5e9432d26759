// The record of a replica set says which instance is the primary. This file chooses the next call to an instance's hook
// that makes it agree: to lead, to follow, to be rebuilt, or only to report. To seal an instance is to make it stop
// following, so that its log is final. docs/internals/replica-sets.md has the rules.

import type { Verdict } from "../../../core/leader/queue.ts";
import { automaticDelayMs } from "../../../core/schedule/exclusive.ts";
import type { HookReport, HookVerb } from "../scripts.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import { type FollowMethod, followMethod } from "../state/succession.ts";
import { maySeal, UNRESPONSIVE_MS } from "./election.ts";
import {
  activePlacement,
  connectionOf,
  isInSync,
  isReverted,
  isUnobservedInstance,
  missingSlots,
  othersOf,
  primaryReport,
  reachedPlacement,
  reportOf,
  type SetSituation,
} from "./instances.ts";

/** Pauses between two equal calls, in milliseconds: while a change is awaited, for a primary, and for a standby in sync. */
const URGENT_MS = 250;
const PRIMARY_MS = 2_000;
const STANDBY_MS = 5_000;
const REBUILD_MS = 1_000;

type Call = readonly [verb: HookVerb, pauseMs: number];

const status = (pauseMs: number): Call => [{ verb: "status" }, pauseMs];
const urgent = (verb: HookVerb): Call => [verb, URGENT_MS];

/** The next call to the hook of an instance. */
export function decideHookCall(now: SetSituation, unit: string): Verdict<HookVerb> {
  const call = activePlacement(now, unit) && nextCall(now, unit);
  if (!call) return {};

  const [task, pauseMs] = call;
  const last = now.lastCall(unit);
  const isNewVerb = task.verb !== "status" && (last?.verb !== task.verb || last.epoch !== now.set?.epoch);
  const againMs = !last || isNewVerb ? 0 : last.atMs + (last.failure ? REBUILD_MS : pauseMs) - now.nowMs;

  return againMs > 0 ? { againMs } : { task };
}

function nextCall(now: SetSituation, unit: string): Call | undefined {
  const { set } = now;
  const report = now.lastCall(unit)?.report;
  const assignment = set?.seats[unit];
  if (!set || !assignment || set.phase === "new" || (report && report.disk !== assignment.disk)) {
    return status(REBUILD_MS);
  }

  const isSealed = report?.role === "sealed" && report.promised === set.epoch;
  if (set.phase === "sealing") {
    if (maySeal(now, set)) return isSealed ? undefined : urgent({ verb: "seal" });

    // A call that is under way would delay the seal of a standby.
    return status(unit === set.primary ? URGENT_MS : STANDBY_MS);
  }

  if (!report) return status(URGENT_MS);
  if (unit === set.primary) return leadCall(now, set, report);

  const connection = primaryReport(now)?.required.includes(assignment.disk);
  if (connection) return followCall(now, set, unit, report);

  // A status would not show that the instance is sealed, and the primary is about to be ready.
  return isSealed && set.phase === "promoting" ? undefined : status(PRIMARY_MS);
}

function leadCall(now: SetSituation, set: ReplicaSetRecord, report: HookReport): Call {
  const standbys = othersOf(now, set.primary);
  const disks = standbys.flatMap((other) => set.seats[other]?.disk ?? []);
  const seed = set.election?.seed;
  if (report.role === "rebuilding" || report.role === "starting") return status(URGENT_MS);

  if (set.phase === "promoting") {
    if (seed && (report.data !== set.data || report.role === "empty" || report.role === "foreign")) {
      return urgent({ verb: "init", from: seed.from });
    }

    const unit = set.primary ?? "";
    if (report.role === "primary" || isReverted(now, unit) || set.seats[unit]?.isJoining) {
      return status(URGENT_MS);
    }

    // It may have restarted since the choice, and only a seal shows whether it still has its log.
    const isUnchecked = !seed && report.role === "detached" && report.epoch !== set.epoch;
    return urgent(isUnchecked ? { verb: "seal" } : { verb: "promote", disks });
  }

  const isRequired =
    report.required.length === disks.length && disks.every((disk) => report.required.includes(disk));
  if (primaryReport(now) && !isRequired && !report.isClosed) return [{ verb: "require", disks }, REBUILD_MS];

  const isAwaited = (other: string) => {
    const { role, isClosed } = now.lastCall(other)?.report ?? {};
    return role === "standby" && !isClosed && !isInSync(now, other);
  };

  if (standbys.some(isAwaited)) return status(URGENT_MS);
  return status(report.blockedBy ? REBUILD_MS : PRIMARY_MS);
}

function followCall(now: SetSituation, set: ReplicaSetRecord, unit: string, report: HookReport): Call {
  const host = now.view.state.machines.get(reachedPlacement(now, set.primary ?? "")?.machine ?? "")?.address;

  const follow = (method: FollowMethod | undefined): Call | undefined =>
    host === undefined || !method ? undefined : [{ verb: "follow", host, method }, REBUILD_MS];

  const { role, epoch, promised } = report;
  if (role === "primary" || role === "starting") return status(URGENT_MS);

  // The seal also cancels a rebuild from an earlier primary.
  if (role === "rebuilding") {
    return promised === set.epoch ? status(REBUILD_MS / 2) : urgent({ verb: "seal" });
  }

  // A status would not show that the instance is sealed.
  const wait: Call = role === "sealed" ? [{ verb: "seal" }, REBUILD_MS] : status(REBUILD_MS);

  // Once it streams again, the loss would no longer show.
  if (isReverted(now, unit)) return wait;
  if (neededRebuild(now, set, unit)) return follow(permittedRebuild(now, set, unit)) ?? wait;
  if (role === "sealed" && promised === set.epoch) return follow("stream") ?? wait;

  // The seal also ends what holds up a standby: a query, a pause, or a hung process.
  if (role !== "standby" || epoch !== set.epoch || isStuck(now, unit) || isHung(now, unit)) {
    return urgent({ verb: "seal" });
  }

  if (!connectionOf(now, unit) || missingSlots(now, unit).length > 0) return status(REBUILD_MS);
  return status(set.seats[unit]?.isJoining && !report.isClosed ? URGENT_MS : STANDBY_MS);
}

function isHung(now: SetSituation, unit: string): boolean {
  const { stall, atMs = 0 } = now.lastCall(unit) ?? {};
  return stall?.cause === "server" && atMs - stall.sinceMs > UNRESPONSIVE_MS;
}

/** How long a standby may stay disconnected without replaying anything, in milliseconds. */
const STUCK_MS = 15_000;

/** Whether a standby neither connects nor advances, although the primary answers. */
function isStuck(now: SetSituation, unit: string): boolean {
  const [own, primary] = [now.lastCall(unit), now.lastCall(now.set?.primary ?? "")];
  if (own?.report?.role !== "standby" || !primary || connectionOf(now, unit)) return false;
  if (primary.failure !== undefined || primary.report?.isClosed) return false;

  // A primary that is cut off from its standbys is replaced after the delay, and they can then follow as they are.
  const limitMs = STUCK_MS + automaticDelayMs(now.view, unit);
  return primary.atMs - Math.max(own.sinceMs, own.connectedMs ?? 0, primary.sinceMs) > limitMs;
}

/** The rebuild without which an instance cannot follow the primary. */
function neededRebuild(now: SetSituation, set: ReplicaSetRecord, unit: string): FollowMethod | undefined {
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
function highestPositionOf(now: SetSituation, set: ReplicaSetRecord, unit: string): number {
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
function permittedRebuild(now: SetSituation, set: ReplicaSetRecord, unit: string): FollowMethod | undefined {
  const needed = neededRebuild(now, set, unit);
  const other = othersOf(now, set.primary).find((each) => each !== unit) ?? "";
  if (isUnobservedInstance(now, other)) return undefined;

  const [ownPosition, otherPosition] = [
    highestPositionOf(now, set, unit),
    highestPositionOf(now, set, other),
  ];

  const isFirst = ownPosition < otherPosition || (ownPosition === otherPosition && unit < other);
  const { report, failure, sinceMs = 0 } = now.lastCall(other) ?? {};

  // A standby whose rebuild fails must not keep the other one from acknowledging writes.
  const isWorking = report !== undefined && failure === undefined && report.problem === undefined;
  if (isWorking && (report.role === "rebuilding" || (!isFirst && neededRebuild(now, set, other)))) {
    return undefined;
  }

  if (ownPosition < 0 || needed === "replace") return needed;

  const isFollowing =
    failure === undefined && report?.role === "standby" && report.epoch === set.epoch && !report.isClosed;

  const isCovered =
    (connectionOf(now, other)?.position ?? -1) >= ownPosition ||
    (isFollowing && isFirst) ||
    (isInSync(now, other) && reportOf(now, unit)?.isClosed === true);
  if (isCovered && report && otherPosition >= 0) return needed;

  // The other standby is about to catch up, or to get stuck as well.
  const isAwaited = isWorking && now.nowMs - sinceMs < 2 * STUCK_MS + automaticDelayMs(now.view, other);
  return isAwaited ? undefined : "replace";
}
