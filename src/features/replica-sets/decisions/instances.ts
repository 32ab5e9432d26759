// What the leader knows about each instance of a replica set: the last report of its hook, and for how long it has not
// been serving. The small questions here, such as `isInSync`, are the vocabulary of election.ts and hook-calls.ts.

import type { Placement } from "../../../core/cluster/state.ts";
import { isUnobserved, type Situation } from "../../../core/leader/decisions/situation.ts";
import { keepsRunning } from "../../../core/reconcile/plan.ts";
import { wantedOn } from "../../../core/reconcile/wanted.ts";
import { instancesOf } from "../../datasets/options/replica-set.ts";
import type { HookReport, HookVerb } from "../scripts.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import { hasRegressed, isInHistory } from "../state/succession.ts";

/** The last call to the hook of an instance, since the instance last started. Times are on the leader's clock. */
export interface HookResult {
  /** The last report that arrived, perhaps from an earlier call. */
  readonly report: HookReport | undefined;
  readonly verb: HookVerb["verb"];
  readonly epoch: number;
  readonly atMs: number;
  /** Why the call failed. */
  readonly failure: string | undefined;
  /** Since when calls have failed, or the reports have had this role and epoch and have shown no progress. */
  readonly sinceMs: number;
  /** When the primary last listed this standby. */
  readonly connectedMs: number | undefined;
  /** When it last reported that a rebuild had failed. Its reports between two attempts need not show that. */
  readonly rebuildFailedMs: number | undefined;
  /** Of a primary: for each joining disk, a position beyond all that its predecessor can have acknowledged. */
  readonly requiredAt: Readonly<Record<string, number>>;
  /** When the last call began that found the instance serving. For a primary, that means an acknowledged commit. */
  readonly servedMs: number | undefined;
  readonly stall: Stall | undefined;
}

/** The present run of calls that found the instance not serving. */
interface Stall {
  readonly cause: NonNullable<HookReport["blockedBy"]>;
  readonly beganMs: number;
  /** Since when the cause has been the same, and the log has not advanced. */
  readonly sinceMs: number;
}

/** Everything that a decision about a replica set may read. */
export interface SetSituation extends Situation {
  readonly template: string;
  readonly set: ReplicaSetRecord | undefined;
  /** Why the last attempt to read the repository of a new replica set failed. */
  readonly seedFailure?: string | undefined;
  lastCall(unit: string): HookResult | undefined;
}

export const reportOf = (now: SetSituation, unit: string | null): HookReport | undefined =>
  unit === null ? undefined : now.lastCall(unit)?.report;

export const othersOf = ({ template }: SetSituation, unit: string | null): string[] =>
  instancesOf(template).filter((other) => other !== unit);

export const isLaunched = ({ view }: Situation, unit: string): boolean =>
  view.state.units.get(unit)?.desired === "launched";

/** The placement of an instance on a machine that this leader commands. */
export function reachedPlacement({ view, machines }: Situation, unit: string): Placement | undefined {
  const placement = view.state.placements.get(unit);
  return placement && machines.get(placement.machine)?.units ? placement : undefined;
}

/** Whether the instance should run on a machine that a new leader has not observed yet. */
export const isUnobservedInstance = (now: Situation, unit: string): boolean =>
  isLaunched(now, unit) && isUnobserved(now, now.view.state.placements.get(unit)?.machine);

/** The placement of an instance whose hook can be called. */
export function activePlacement(now: Situation, unit: string): Placement | undefined {
  const placement = reachedPlacement(now, unit);
  const active = placement && now.machines.get(placement.machine)?.units?.of(unit).active;
  return active === "active" || active === "reloading" ? placement : undefined;
}

/** The report of the primary, if it confirms the record. */
export function primaryReport(now: SetSituation): HookReport | undefined {
  const { set } = now;
  const report = set?.phase === "active" ? reportOf(now, set.primary) : undefined;
  const isConfirmed = report?.role === "primary" && report.epoch === set?.epoch;
  return isConfirmed && !hasLeftHistory(set, report) ? report : undefined;
}

/** Whether a running primary was promoted by somebody else, for example after a restart. */
export const hasLeftHistory = (set: ReplicaSetRecord, report: HookReport): boolean =>
  report.role === "primary" && report.epoch === set.epoch && !isInHistory(set.branches, report);

/** Whether the disk of an instance has been reverted to an earlier state, and its assignment does not show that yet. */
export function isReverted(now: SetSituation, unit: string): boolean {
  const [assignment, report] = [now.set?.seats[unit], reportOf(now, unit)];
  if (!assignment || assignment.isJoining || !report || report.data !== now.set?.data) return false;

  // A standby that has crashed accepts connections before it has replayed all its log again.
  const isAtEnd = report.role === "primary" || (report.role === "standby" && report.isIdle);
  const isFinal = report.role === "sealed" || (isAtEnd && !report.isClosed);
  return isFinal && hasRegressed(assignment.reached, report);
}

/** What the primary reports about a standby. */
export function connectionOf(now: SetSituation, unit: string): HookReport["standbys"][number] | undefined {
  return primaryReport(now)?.standbys.find(({ disk }) => disk === now.set?.seats[unit]?.disk);
}

/** Whether a standby acknowledges writes now, and would count in an election. */
export const isInSync = (now: SetSituation, unit: string): boolean =>
  now.set?.seats[unit]?.isJoining === false &&
  reportOf(now, unit)?.role === "standby" &&
  !reportOf(now, unit)?.isClosed &&
  connectionOf(now, unit)?.isStreaming === true &&
  !isRestarting(now, unit);

/** The logical slots of the primary that a promotion of this standby would lose. */
export function missingSlots(now: SetSituation, unit: string): string[] {
  const { slots = [] } = reportOf(now, unit) ?? {};
  return primaryReport(now)?.slots?.filter((slot) => !slots.includes(slot)) ?? [];
}

/** Whether a restart has been requested. Until systemd reports the stop, the instance still looks healthy. */
function isRestarting(now: Situation, unit: string): boolean {
  const placement = reachedPlacement(now, unit);
  const seen = placement && now.machines.get(placement.machine)?.units?.of(unit);
  return seen?.isStarting === true || (placement?.exclusive === true && seen?.gate === undefined);
}

/** Whether a running instance is about to be restarted, because of a new definition or an operator's request. */
export function awaitsRestart(now: Situation, unit: string): boolean {
  const placement = activePlacement(now, unit);
  const machine = now.view.state.machines.get(placement?.machine ?? "");
  if (!placement || machine?.status !== "up" || machine.isRemoving || !isLaunched(now, unit)) return false;

  const wanted = wantedOn(now.view, machine.id, unit);
  if (wanted.kind === "absent") return true;

  const seen = now.machines.get(machine.id)?.units?.of(unit);
  if (!seen || keepsRunning(wanted, seen)) return false;

  const { started, gate } = seen;

  // Without its gate, the instance is being stopped already.
  if (started === undefined || (placement.exclusive && gate === undefined)) return false;
  return started < (wanted.runsOnSince ?? wanted.generation);
}

interface Call extends Pick<HookResult, "verb" | "atMs"> {
  readonly beganMs: number;
  /** The record when the call began. */
  readonly set: ReplicaSetRecord | undefined;
}

/** What the leader knows of an instance after a call. `answer` is the report, or why the call failed. */
export function nextHookResult(
  before: HookResult | undefined,
  answer: HookReport | string,
  call: Call,
): HookResult {
  const { verb, atMs, beganMs, set } = call;
  const { connectedMs, rebuildFailedMs, requiredAt = {}, servedMs, report: last } = before ?? {};
  const common = { verb, atMs, epoch: set?.epoch ?? 0, connectedMs, rebuildFailedMs, requiredAt, servedMs };

  if (typeof answer === "string") {
    const sinceMs = before?.failure === undefined ? atMs : before.sinceMs;
    const stall = nextStall(before?.stall, "server", false, call);
    return { ...common, report: last, failure: answer, sinceMs, stall };
  }

  const isSameRole = last?.role === answer.role && last.epoch === answer.epoch;

  // A primary that refuses the hook's connection cannot list its standbys.
  const isUnlisted = isSameRole && answer.role === "primary" && answer.isClosed;
  const report = isUnlisted
    ? { ...answer, position: last.position, required: last.required, standbys: last.standbys }
    : answer;

  const hasAdvanced = report.position !== last?.position;
  const isWorking = report.blockedBy === "load" || (report.role === "standby" && hasAdvanced);
  const isSame = isSameRole && before?.failure === undefined && !isWorking;
  const cause = report.blockedBy;
  const isMoving = cause === "standbys" ? acknowledged(report) > acknowledged(last) : hasAdvanced;

  return {
    ...common,
    report,
    failure: undefined,
    sinceMs: isSame && before ? before.sinceMs : atMs,
    rebuildFailedMs: report.role === "rebuilding" && report.problem !== undefined ? atMs : rebuildFailedMs,
    requiredAt: report.isClosed ? requiredAt : nextRequiredAt(isSameRole ? requiredAt : {}, report, set),
    servedMs: cause || report.isClosed ? servedMs : beganMs,
    stall: cause && nextStall(before?.stall, cause, isMoving, call),
  };
}

const acknowledged = (report: HookReport | undefined): number =>
  Math.max(0, ...(report?.standbys ?? []).map(({ position }) => position));

const nextStall = (
  before: Stall | undefined,
  cause: Stall["cause"],
  isMoving: boolean,
  { beganMs }: Call,
): Stall => ({
  cause,
  beganMs: before?.beganMs ?? beganMs,
  sinceMs: before?.cause === cause && !isMoving ? before.sinceMs : beganMs,
});

function nextRequiredAt(
  before: HookResult["requiredAt"],
  { required, position }: HookReport,
  set: ReplicaSetRecord | undefined,
): HookResult["requiredAt"] {
  const joining = Object.values(set?.seats ?? {}).filter(
    ({ disk, isJoining }) => isJoining && required.includes(disk),
  );
  return Object.fromEntries(joining.map(({ disk }) => [disk, before[disk] ?? position]));
}
