import type { ReplicaSetRecord } from "../../cluster/replica-sets.ts";
import { type FollowMethod, followMethod } from "../../cluster/succession.ts";
import type { HookReport, HookVerb } from "../../machine/data/primary-hook.ts";
import type { Verdict } from "../queue.ts";
import { maySeal } from "./fence.ts";
import {
  activePlacement,
  connectionOf,
  isInSync,
  othersOf,
  primaryReport,
  reachedPlacement,
  type SetSituation,
} from "./instances.ts";

/** Pauses between two equal calls, in milliseconds: while a change is awaited, for a primary, and for a standby in sync. */
const URGENT_MS = 250;
const PRIMARY_MS = 2_000;
const STANDBY_MS = 10_000;
const REBUILD_MS = 1_000;
/** A standby that has nothing to replay and has not connected for this long needs WAL that is gone, or has a history that the primary lacks. */
const STUCK_MS = 15_000;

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
  if (set.phase === "sealing")
    return !maySeal(now, set) ? status(URGENT_MS) : isSealed ? undefined : urgent({ verb: "seal" });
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
    return report.role === "primary" ? status(URGENT_MS) : urgent({ verb: "promote", disks });
  }
  const isRequired =
    report.required.length === disks.length && disks.every((disk) => report.required.includes(disk));
  if (report.role === "primary" && !isRequired) return [{ verb: "require", disks }, REBUILD_MS];
  const isAwaited = (other: string) => now.heard(other)?.report?.role === "standby" && !isInSync(now, other);
  return status(standbys.some(isAwaited) ? URGENT_MS : PRIMARY_MS);
}

function followCall(now: SetSituation, set: ReplicaSetRecord, unit: string, report: HookReport): Call {
  const host = now.view.state.machines.get(reachedPlacement(now, set.primary ?? "")?.machine ?? "")?.address;
  const follow = (method: FollowMethod): Call =>
    host === undefined ? status(PRIMARY_MS) : [{ verb: "follow", host, method }, REBUILD_MS];
  const { role, epoch, data, promised } = report;
  if (role === "primary" || role === "starting") return status(URGENT_MS);
  // The seal also cancels a rebuild from an earlier primary.
  if (role === "rebuilding")
    return promised === set.epoch ? status(REBUILD_MS / 2) : urgent({ verb: "seal" });
  if (role === "empty") return follow("clone");
  if (role === "foreign" || data !== set.data) return follow("replace");
  if (role === "sealed" && promised === set.epoch)
    return follow(followMethod(set.branches, set.epoch, report));
  if (role !== "standby" || epoch !== set.epoch) return urgent({ verb: "seal" });
  if (connectionOf(now, unit)) return status(STANDBY_MS);
  const [own, primary] = [now.heard(unit), now.heard(set.primary ?? "")];
  const waitsSinceMs = Math.max(own?.sinceMs ?? 0, own?.connectedMs ?? 0, primary?.sinceMs ?? 0);
  const isStuck =
    report.isIdle && primary?.failure === undefined && (primary?.atMs ?? 0) - waitsSinceMs > STUCK_MS;
  return isStuck ? follow("clone") : status(REBUILD_MS);
}
