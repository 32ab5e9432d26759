import type { HookReport } from "../scripts/primary-hook.ts";
import type { ReplicaSetRecord } from "../state/replica-sets.ts";
import type { Heard, Stall } from "./instances.ts";

interface Call extends Pick<Heard, "verb" | "atMs"> {
  readonly beganMs: number;
  /** The record when the call began. */
  readonly set: ReplicaSetRecord | undefined;
}

/** What the leader knows of an instance after a call. `answer` is the report, or why the call failed. */
export function nextHeard(before: Heard | undefined, answer: HookReport | string, call: Call): Heard {
  const { verb, atMs, beganMs, set } = call;
  const { connectedMs, requiredAt = {}, servedMs, report: last } = before ?? {};
  const common = { verb, atMs, epoch: set?.epoch ?? 0, connectedMs, requiredAt, servedMs };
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
  before: Heard["requiredAt"],
  { required, position }: HookReport,
  set: ReplicaSetRecord | undefined,
): Heard["requiredAt"] {
  const joining = Object.values(set?.seats ?? {}).filter(
    ({ disk, isJoining }) => isJoining && required.includes(disk),
  );
  return Object.fromEntries(joining.map(({ disk }) => [disk, before[disk] ?? position]));
}
