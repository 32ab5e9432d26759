import type { Verdict } from "../../../core/leader/queue.ts";
import type { HookReport, HookVerb } from "../scripts/primary-hook.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import type { FollowMethod } from "../state/succession.ts";
import { UNRESPONSIVE_MS } from "./failure.ts";
import { maySeal } from "./fence.ts";
import {
  activePlacement,
  connectionOf,
  isInSync,
  isReverted,
  missingSlots,
  othersOf,
  primaryReport,
  reachedPlacement,
  type SetSituation,
} from "./instances.ts";
import { isStuck, neededRebuild, permittedRebuild } from "./rebuilds.ts";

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
  const heard = now.heard(unit);
  const isNews = task.verb !== "status" && (heard?.verb !== task.verb || heard.epoch !== now.set?.epoch);
  const againMs = !heard || isNews ? 0 : heard.atMs + (heard.failure ? REBUILD_MS : pauseMs) - now.nowMs;
  return againMs > 0 ? { againMs } : { task };
}

function nextCall(now: SetSituation, unit: string): Call | undefined {
  const { set } = now;
  const report = now.heard(unit)?.report;
  const seat = set?.seats[unit];
  if (!set || !seat || set.phase === "new" || (report && report.disk !== seat.disk))
    return status(REBUILD_MS);
  const isSealed = report?.role === "sealed" && report.promised === set.epoch;
  if (set.phase === "sealing") {
    if (maySeal(now, set)) return isSealed ? undefined : urgent({ verb: "seal" });
    // A call that is under way would delay the seal of a standby.
    return status(unit === set.primary ? URGENT_MS : STANDBY_MS);
  }
  if (!report) return status(URGENT_MS);
  if (unit === set.primary) return leadCall(now, set, report);
  const connection = primaryReport(now)?.required.includes(seat.disk);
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
    if (seed && (report.data !== set.data || report.role === "empty" || report.role === "foreign"))
      return urgent({ verb: "init", from: seed.from });
    const unit = set.primary ?? "";
    if (report.role === "primary" || isReverted(now, unit) || set.seats[unit]?.isJoining)
      return status(URGENT_MS);
    // It may have restarted since the choice, and only a seal shows whether it still has its log.
    const isUnchecked = !seed && report.role === "detached" && report.epoch !== set.epoch;
    return urgent(isUnchecked ? { verb: "seal" } : { verb: "promote", disks });
  }
  const isRequired =
    report.required.length === disks.length && disks.every((disk) => report.required.includes(disk));
  if (primaryReport(now) && !isRequired && !report.isClosed) return [{ verb: "require", disks }, REBUILD_MS];
  const isAwaited = (other: string) => {
    const { role, isClosed } = now.heard(other)?.report ?? {};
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
  if (role === "rebuilding")
    return promised === set.epoch ? status(REBUILD_MS / 2) : urgent({ verb: "seal" });
  // A status would not show that the instance is sealed.
  const wait: Call = role === "sealed" ? [{ verb: "seal" }, REBUILD_MS] : status(REBUILD_MS);
  // Once it streams again, the loss would no longer show.
  if (isReverted(now, unit)) return wait;
  if (neededRebuild(now, set, unit)) return follow(permittedRebuild(now, set, unit)) ?? wait;
  if (role === "sealed" && promised === set.epoch) return follow("stream") ?? wait;
  // The seal also ends what holds up a standby: a query, a pause, or a hung process.
  if (role !== "standby" || epoch !== set.epoch || isStuck(now, unit) || isHung(now, unit))
    return urgent({ verb: "seal" });
  if (!connectionOf(now, unit) || missingSlots(now, unit).length > 0) return status(REBUILD_MS);
  return status(set.seats[unit]?.isJoining && !report.isClosed ? URGENT_MS : STANDBY_MS);
}

function isHung(now: SetSituation, unit: string): boolean {
  const { stall, atMs = 0 } = now.heard(unit) ?? {};
  return stall?.cause === "server" && atMs - stall.sinceMs > UNRESPONSIVE_MS;
}
