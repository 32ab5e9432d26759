// Derives the role of each instance of a replica set, such as primary or standby, from the replicated state and from
// what the instance's hook last reported.

import { decideReplicaSet, slotWarning } from "./election.ts";
import {
  activePlacement,
  connectionOf,
  type HookResult,
  isInSync,
  primaryReport,
  reachedPlacement,
  reportOf,
  type SetSituation,
} from "./instances.ts";

/** `standby` is in sync; `catching-up` is connected or connecting; `waiting` runs without a primary to follow. */
type InstanceRole = "primary" | "standby" | "catching-up" | "rebuilding" | "waiting" | "down" | "unknown";

/** Whether an instance in this role has every acknowledged write, and serves. */
export const isSettled = (role: InstanceRole): boolean => role === "primary" || role === "standby";

/** The state of an instance and of its replica set, for the API and for the leader's other decisions. */
export interface InstanceStatus {
  readonly template: string;
  readonly role: InstanceRole;
  readonly lagBytes: number | undefined;
  /** The last failure of the instance's hook or rebuild. */
  readonly problem: string | undefined;
  /** Why the replica set has no primary. */
  readonly noPrimary: string | undefined;
  /** Of a primary: why it acknowledges no commit. */
  readonly blocked: string | undefined;
  readonly risks: readonly string[] | undefined;
  readonly warnings: readonly string[] | undefined;
}

/** How long a commit may take before that is reported, in milliseconds. */
const BLOCKED_MS = 5_000;

const causes = {
  standbys: "no standby acknowledges them",
  load: "the server is overloaded",
  server: "the server or its disk hangs",
} as const;

function whyBlocked({ stall, failure }: HookResult, nowMs: number): string | undefined {
  return stall && nowMs - stall.beganMs >= BLOCKED_MS ? (failure ?? causes[stall.cause]) : undefined;
}

export function roleOf(now: SetSituation, unit: string): InstanceRole {
  if (!activePlacement(now, unit)) {
    return now.view.state.placements.has(unit) && !reachedPlacement(now, unit) ? "unknown" : "down";
  }

  const role = reportOf(now, unit)?.role;
  if (role === undefined) return "unknown";
  if (unit === now.set?.primary && primaryReport(now)) return "primary";
  if (isInSync(now, unit)) return "standby";
  if (role === "rebuilding") return role;

  return role === "standby" && primaryReport(now) ? "catching-up" : "waiting";
}

export function instanceStatusOf(now: SetSituation, unit: string): InstanceStatus {
  const { template, set } = now;
  const [primary, connection, call] = [primaryReport(now), connectionOf(now, unit), now.lastCall(unit)];
  const role = roleOf(now, unit);
  const [warnings, slots] = [call?.report?.warnings, slotWarning(now, unit)];
  const silent = `${set?.primary} does not respond`;

  return {
    template,
    role,
    lagBytes:
      primary && connection && role !== "unknown"
        ? Math.max(0, primary.position - (connection.replayed ?? connection.position))
        : undefined,
    problem: call?.failure ?? (isSettled(role) ? undefined : call?.report?.problem),
    noPrimary: primary
      ? undefined
      : (decideReplicaSet(now).note ?? (set?.phase === "active" ? silent : "an election is under way")),
    blocked: call && role === "primary" ? whyBlocked(call, now.nowMs) : undefined,
    risks: call?.report?.risks,
    warnings: slots === undefined ? warnings : [...(warnings ?? []), slots],
  };
}
