// The state machine that elects the primary of a replica set. Its states are the phases of the set's record:
//
//   phase      meaning                                       next       when
//   new        no instance is known to have the data         sealing    `chooseFirstPrimary` has a candidate
//   sealing    instances stop following the former primary   promoting  `chooseSuccessor` has enough sealed logs
//   promoting  the successor is chosen                       active     the successor reports that it is the primary
//                                                            sealing    `whyFailOver` finds that the successor has failed
//   active     the primary serves                            sealing    `whyFailOver`, `plannedSwitchover`, or a user's request
//
// `decideReplicaSet` proposes each transition, and ../state/ checks it again before it applies. `rankOf` chooses among successors
// that are equally safe; ../state/succession.ts says which are safe. instances.ts has the observations that the decisions read, and
// hook-calls.ts makes each instance follow the record. docs/internals/replica-sets.md numbers the rules.

import type { Decision } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import { isEmptied, restartDecision } from "../../../core/cluster/placements.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import { defaultLease, waitFor } from "../../../core/lease/bound.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { failoverDelayMs } from "../../../core/schedule/exclusive.ts";
import type { View } from "../../../core/schedule/view.ts";
import { instancesOf, singleServiceOf } from "../../datasets/options/replica-set.ts";
import type { ElectionRequest, ReplicaSetRecord } from "../state/replica-sets.ts";
import {
  epochOfLog,
  hasRegressed,
  isConclusive,
  isInHistory,
  longestLogs,
  type SealedLog,
} from "../state/succession.ts";
import {
  activePlacement,
  awaitsRestart,
  connectionOf,
  type HookResult,
  hasLeftHistory,
  isInSync,
  isLaunched,
  isReverted,
  isUnobservedInstance,
  missingSlots,
  othersOf,
  primaryReport,
  reachedPlacement,
  reportOf,
  type SetSituation,
} from "./instances.ts";

/** An election before the leader has drawn the identity and the secret of new data. */
export type Request = Omit<ElectionRequest, "seed"> & {
  readonly seed?: NonNullable<ElectionRequest["seed"]>["from"];
};

export type SetTask =
  | { readonly do: "agree"; readonly command: Decision }
  /** Stages the latest snapshot on `target`, and then elects it. */
  | { readonly do: "seed"; readonly target: string }
  | { readonly do: "elect"; readonly request: Request };

/** `note` says why the replica set has no primary. */
interface SetVerdict extends Verdict<SetTask> {
  readonly note?: string | undefined;
}

const agree = (command: Decision): SetVerdict => ({ task: { do: "agree", command } });
const elect = (request: Request): SetVerdict => ({ task: { do: "elect", request } });

/** The next change to the record of a replica set. */
export function decideReplicaSet(now: SetSituation): SetVerdict {
  const { set, template } = now;
  const instances = instancesOf(template);
  const repair = instances.flatMap((unit) => assignmentChange(now, unit) ?? strayRestart(now, unit) ?? [])[0];
  if (repair) return agree(repair);
  if (!instances.some((unit) => isLaunched(now, unit))) return {};
  if (!set || set.phase === "new") return chooseFirstPrimary(now);
  if (set.phase === "sealing") return chooseSuccessor(now, set);

  const report = reportOf(now, set.primary);
  if (set.phase === "promoting" && report?.role === "primary" && report.epoch === set.epoch) {
    return agree({ kind: "replica-promoted", template, epoch: set.epoch });
  }

  // No other instance has the new data yet.
  const failure = set.election?.seed ? {} : whyFailOver(now, set);
  if (failure.task !== undefined) return elect({ reason: failure.task });

  const planned = set.phase === "active" ? plannedSwitchover(now, set) : undefined;
  if (planned) return elect(planned);

  const problem = now.lastCall(set.primary ?? "")?.failure ?? report?.problem;
  const note =
    set.phase === "promoting" ? `promoting ${set.primary}${problem ? `: ${problem}` : ""}` : undefined;
  return { ...(failure.againMs === undefined ? {} : { againMs: failure.againMs }), note };
}

/** Records a new or reverted disk, and later that it has caught up (replica-sets.md, rules 5 and 8). */
function assignmentChange(now: SetSituation, unit: string): Decision | undefined {
  const { set, template } = now;
  const [placement, report] = [activePlacement(now, unit), reportOf(now, unit)];
  const directory = now.view.catalog.get(unit)?.flotilla.primary?.data.directory;
  if (!placement || !report || directory === undefined) return undefined;

  const assignment = set?.seats[unit];
  const { machine } = placement;

  const change = (isJoining: boolean): Decision => ({
    kind: "replica-seat",
    template,
    unit,
    directory,
    seat: { machine, disk: report.disk, isJoining },
  });

  if (assignment?.machine !== machine || assignment.disk !== report.disk || isReverted(now, unit)) {
    return change(true);
  }

  const requiredAt =
    now.lastCall(set?.primary ?? "")?.requiredAt[assignment.disk] ?? Number.POSITIVE_INFINITY;

  // The primary may still list the connection that a reverted disk had before.
  const position = Math.min(connectionOf(now, unit)?.position ?? -1, report.position);
  const hasCaughtUp = position >= requiredAt && report.role === "standby";
  return assignment.isJoining && hasCaughtUp ? change(false) : undefined;
}

/** Restarts an instance that runs as a primary although the record has another one, or none. */
function strayRestart(now: SetSituation, unit: string): Decision | undefined {
  const placement = activePlacement(now, unit);
  if (!placement || reportOf(now, unit)?.role !== "primary") return undefined;

  const { machine, generation } = placement;
  const { started, isStarting } = now.machines.get(machine)?.units?.of(unit) ?? {};
  const isRecorded = now.set?.primary === unit && now.set.phase !== "sealing";
  if (isRecorded || started !== generation || isStarting) return undefined;

  return restartDecision(placement, "it is no longer the primary");
}

const machineOf = ({ view, set }: SetSituation, unit: string): string => {
  const machine = view.state.placements.get(unit)?.machine ?? set?.seats[unit]?.machine;
  return machine === undefined ? unit : `${unit} on machine ${machine}`;
};

const acceptHint = (unit: string): string => `flotillactl switchover ${unit} --accept-data-loss`;

// The choice of a primary

/** Chooses the first primary. A database is created only if none is known to have existed. */
function chooseFirstPrimary(now: SetSituation): SetVerdict {
  const { template, set, view } = now;
  const instances = instancesOf(template);
  const missing = instances.filter((unit) => !set?.seats[unit] || !reportOf(now, unit));
  if (set?.data && missing.length > 0 && missing.every((unit) => isDiskLost(now, unit))) {
    return { note: describeSurvivors(now, missing) };
  }

  if (missing.length > 0) {
    return { note: `waiting for ${missing.map((unit) => machineOf(now, unit)).join(" and ")} to start` };
  }

  const single = singleServiceOf(template);
  if (view.state.placements.has(single)) return { note: `waiting for ${single} to stop` };

  const withData = instances.filter((unit) => reportOf(now, unit)?.role !== "empty");
  const dataset = view.state.newestData.get(single);
  const adopter = withData.find((unit) => set?.seats[unit]?.machine === dataset?.machine);
  if (adopter) return elect({ reason: `it has the data of ${single}`, target: adopter, seed: "adopt" });
  if (dataset) {
    return {
      note: `the data of ${single} is not in ${set?.directory} on machine ${dataset.machine}; correct Data=, or run: flotillactl data forget ${single}`,
    };
  }

  const [first, another] = withData;
  if (first === undefined && set?.data) {
    return { note: `no instance has the data; to start with none, run: flotillactl data forget ${template}` };
  }

  if (first === undefined) return seedNewSet(now, instances[0] ?? "");
  if (another === undefined && !set?.data && reportOf(now, first)?.role === "foreign") {
    return elect({ reason: "it has the existing data", target: first, seed: "adopt" });
  }

  const describe = (unit: string): string => {
    const { role, epoch, position } = reportOf(now, unit) ?? {};
    return `${unit} (${role === "foreign" ? "unknown data" : `epoch ${epoch}, position ${position}`})`;
  };

  return {
    note: `it is unknown which instance has the latest data: ${withData.map(describe).join(", ")}; choose the highest epoch, then the highest position, with: ${acceptHint("INSTANCE")}`,
  };
}

/** The repository of a new replica set may hold the data of a lost cluster. */
function seedNewSet({ view, seedFailure }: SetSituation, target: string): SetVerdict {
  if (view.catalog.get(target)?.flotilla.primary?.data.secret === undefined) {
    return elect(firstElection(target, undefined));
  }

  const note = seedFailure
    ? `cannot restore its backup: ${seedFailure}`
    : "restoring its backup, if it has one";
  return { task: { do: "seed", target }, note };
}

export const firstElection = (target: string, snapshot: string | undefined): Request =>
  snapshot === undefined
    ? { reason: "the replica set is new", target, seed: "create" }
    : { reason: `restoring snapshot ${snapshot}`, target, seed: "staged" };

function isDiskLost({ view, set }: SetSituation, unit: string): boolean {
  const machine = view.state.machines.get(set?.seats[unit]?.machine ?? "");
  return !machine || machine.status === "lost";
}

/** After a restore of the cluster, no record shows whether the lost instances had later writes. */
function describeSurvivors(now: SetSituation, lost: readonly string[]): string {
  const survivors = instancesOf(now.template)
    .flatMap((unit) => {
      const report = reportOf(now, unit);
      return report && report.data === now.set?.data && !["empty", "rebuilding"].includes(report.role)
        ? [{ ...report, unit }]
        : [];
    })
    .sort((a, b) => b.epoch - a.epoch || b.position - a.position);

  const loss = `${lost.join(" and ")} ${lost.length === 1 ? "is" : "are"} lost`;
  if (!survivors[0]) return `${loss}, and no instance has the data; see docs/guides/disaster-recovery.md`;

  const starting = survivors.find(({ role }) => role === "starting");
  if (starting) return `${loss}; waiting for ${starting.unit} to start`;

  // A server that accepts no connections reports no position.
  const isRanked = survivors.length === 1 || survivors.every(({ position }) => position > 0);
  const positions = survivors.map(
    ({ unit, epoch, position }) => `${unit} has epoch ${epoch}, position ${position || "unknown"}`,
  );
  return `${loss}; ${positions.join("; ")}; to continue, and possibly lose writes, run: ${acceptHint(isRanked ? survivors[0].unit : "INSTANCE")}`;
}

/** The final log of an instance in this election; undefined until it is sealed, or if its data are not the set's. */
export function sealedLog(now: SetSituation, set: ReplicaSetRecord, unit: string): SealedLog | undefined {
  const report = reportOf(now, unit);
  if (report?.role !== "sealed" || report.promised !== set.epoch || report.data !== set.data) {
    return undefined;
  }

  const { epoch, position, timeline } = report;
  const log = { unit, epoch, position, ...(timeline !== undefined && { timeline }) };
  const isKnown = epochOfLog(set.branches, log) !== undefined && isInHistory(set.branches, log);
  return report.disk === set.seats[unit]?.disk && isKnown ? log : undefined;
}

function chooseSuccessor(now: SetSituation, set: ReplicaSetRecord): SetVerdict {
  const { template } = now;
  const { epoch, primary, election } = set;
  if (!maySeal(now, set)) return { note: `waiting for ${machineOf(now, primary ?? "")} to stop` };

  const choose = (unit: string, logs: readonly SealedLog[]) =>
    agree({ kind: "replica-choose", template, epoch, unit, logs });

  if (election?.target !== undefined && (election.seed || election.acceptsLoss)) {
    const log = sealedLog(now, set, election.target);
    if (election.seed || log) return choose(election.target, log ? [log] : []);
    return { note: `waiting for ${machineOf(now, election.target)}` };
  }

  const counted = instancesOf(template).filter((unit) => set.seats[unit]?.isJoining === false);
  const logs = counted.flatMap((unit) => sealedLog(now, set, unit) ?? []);
  const sealed = logs.map(({ unit }) => unit);

  // The former primary alone is enough, but a standby that is about to answer may be the better successor.
  const isAnswering = (unit: string) => {
    if (isUnobservedInstance(now, unit)) return true;
    const call = now.lastCall(unit);
    return activePlacement(now, unit) && (call?.verb !== "seal" || call.epoch !== epoch);
  };

  if (othersOf(now, primary).some(isAnswering)) return { note: "sealing the standbys" };

  const [best] = longestLogs(set.branches, logs).sort((a, b) => rankOf(now, set, a) - rankOf(now, set, b));
  if (best && isConclusive(sealed, primary)) return choose(best.unit, logs);

  const awaited = counted.filter((unit) => !sealed.includes(unit)).map((unit) => machineOf(now, unit));
  const wait =
    awaited.length > 0 ? `waiting for ${awaited.join(" or ")}` : "no instance is known to have all writes";
  if (isUnobservedInstance(now, primary ?? "")) return { note: wait };

  const candidate = best?.unit ?? instancesOf(template).find((unit) => sealedLog(now, set, unit));
  return {
    note: candidate ? `${wait}; to continue, and possibly lose writes, run: ${acceptHint(candidate)}` : wait,
  };
}

/**
 * Among equal logs: the target of a switchover first, then the instance with the most logical slots, then one whose machine is not
 * being emptied, then a standby.
 */
function rankOf(now: SetSituation, set: ReplicaSetRecord, { unit }: SealedLog): number {
  const { view } = now;
  const machine = view.state.machines.get(set.seats[unit]?.machine ?? "");
  if (unit === set.election?.target) return Number.MIN_SAFE_INTEGER;

  const slots = now.lastCall(unit)?.report?.slots?.length ?? 0;
  const isLeaving = !machine || isEmptied(view.state, machine);

  // The lowest rank wins. Each weight exceeds the sum of those after it, so a later criterion only breaks a tie.
  return -4 * slots + (isLeaving ? 2 : 0) + (unit === set.primary ? 1 : 0);
}

// Fencing of the former primary

/** Whether the former primary has provably stopped since the election began (replica-sets.md, rule 2). */
export function hasFormerPrimaryStopped(now: SetSituation, set: ReplicaSetRecord): boolean {
  const { primary, isLeased, election } = set;
  if (primary === null) return true;

  const { placements, loose } = now.view.state;
  const placement = placements.get(primary);
  if (!placement) return isLeased || ![...loose.values()].some((units) => units.includes(primary));

  const stopGeneration = election?.stopGeneration;

  // It was released, which needs a proof, and every later start is as a standby.
  if (isLeased && (stopGeneration === undefined || placementNumberOf(placement) > stopGeneration)) {
    return true;
  }

  const seen = now.machines.get(placement.machine)?.units?.of(primary);
  if (!seen) return false;

  // Processes that wait for a hung disk outlast SIGKILL, but never run again.
  if (seen.state?.sub === "final-sigkill") return true;

  // The leader opens the new gate only after systemd has confirmed the stop.
  if (isLeased) return seen.gate === undefined ? !isRunning(seen) : seen.gate >= (stopGeneration ?? 0);
  return !isRunning(seen) || !["primary", "starting", undefined].includes(reportOf(now, primary)?.role);
}

/** Whether the standbys may be disconnected from the former primary. In a switchover, they first receive its last writes. */
export function maySeal(now: SetSituation, set: ReplicaSetRecord): boolean {
  const { election, primary, isLeased } = set;
  if (hasFormerPrimaryStopped(now, set)) return true;

  // A forced choice does not seal both standbys, so only the stop fences the former primary.
  if (isLeased || election?.seed || election?.acceptsLoss) return false;

  const machine = now.view.state.placements.get(primary ?? "")?.machine ?? "";
  const seen =
    election?.target === undefined ? undefined : now.machines.get(machine)?.units?.of(primary ?? "");
  return !seen || ((seen.started ?? 0) >= (election?.stopGeneration ?? 0) && !seen.isStarting);
}

// Failure detection

/** How long a running instance may stall without any progress, in milliseconds. */
export const UNRESPONSIVE_MS = 12_000;

/** How long a hung primary is left alone if no standby can replace it, in milliseconds. */
const RESTART_HUNG_MS = 30_000;

/** With PrimaryFencing=standbys, how long a machine may be silent, and how long a new leader waits for it, as shares of the TTL. */
const SILENCE_PER_TTL = 1 / 3;
const FIRST_CONTACT_PER_TTL = 1 / 6;

/** A longer lease must not slow a failover that does not wait for the lease. */
const shortTtlMs = ({ state }: View): number => Math.min(state.lease.ttlMs, defaultLease.ttlMs);

/** How long each primary with PrimaryFencing=standbys on this machine may be silent. */
export const silenceLimitsMs = (view: View, machine: string): number[] =>
  [...view.state.replicaSets.values()].flatMap(({ primary, isLeased }) =>
    primary !== null && !isLeased && view.placedOn(machine).has(primary)
      ? [shortTtlMs(view) * SILENCE_PER_TTL + failoverDelayMs(view, primary)]
      : [],
  );

/** Whether the primary, or the instance that is being promoted, must be replaced. The task is the reason. */
function whyFailOver(now: SetSituation, set: ReplicaSetRecord): Verdict<string> {
  const unit = set.primary ?? "";
  const placement = now.view.state.placements.get(unit);

  // Sealing only one standby would block a primary that may still work, without replacing it.
  const ifReplaceable = (verdict: Verdict<string>) => (areStandbysAvailable(now, set) ? verdict : {});
  if (!placement) {
    const task = `${unit} has left its machine`;
    return hasFormerPrimaryStopped(now, set) ? { task } : ifReplaceable({ task });
  }

  const seen = now.machines.get(placement.machine)?.units?.of(unit);
  if (!seen) return set.isLeased ? {} : ifReplaceable(afterSilence(now, placement));

  // A server that is shutting down still sends its last writes to the standbys.
  if (seen.active === "deactivating") return {};
  if (!activePlacement(now, unit)) return { task: `${unit} has stopped` };

  const call = now.lastCall(unit);
  if (!call) return {};

  const role = call.report?.role;
  const lostRoles =
    set.phase === "active" ? ["detached", "sealed", "standby", "empty", "foreign"] : ["empty", "foreign"];
  if (role !== undefined && lostRoles.includes(role)) return { task: `${unit} has restarted` };
  if (call.report && hasLeftHistory(set, call.report)) return { task: `${unit} was promoted by hand` };
  if (set.seats[unit]?.isJoining) return { task: `${unit} has lost writes` };

  const { task, againMs } = afterStall(now, set, call);
  if (task === undefined) return againMs === undefined ? {} : { againMs };

  // No standby can catch up with a hung server. The election restarts it, and it is then a candidate itself.
  const isHung = call.failure === undefined && call.stall?.cause === "server";
  const verdict = { task: `${unit} ${task}` };
  return isHung && call.atMs - call.stall.sinceMs > RESTART_HUNG_MS ? verdict : ifReplaceable(verdict);
}

/** A primary that is only slow is never replaced: its successor would get the same load. */
function afterStall(now: SetSituation, set: ReplicaSetRecord, call: HookResult): Verdict<string> {
  const { stall, failure, report, servedMs } = call;

  const after = (sinceMs: number, task: string, limitMs = UNRESPONSIVE_MS): Verdict<string> => {
    const againMs = sinceMs + limitMs - now.nowMs;
    return againMs > 0 ? { againMs } : { task };
  };

  if (stall?.cause === "load") return {};
  if (stall?.cause === "server") {
    return after(stall.sinceMs, `does not respond: ${failure ?? report?.problem ?? "the server hangs"}`);
  }

  if (report?.role !== "primary" || report.epoch !== set.epoch) {
    return after(call.sinceMs, "does not respond: the server does not accept connections");
  }

  // Unless the standbys were connected and then lost the primary, another primary would fare no better.
  const standbys = othersOf(now, set.primary).map((unit) => now.lastCall(unit));
  const fork = set.branches.find(({ epoch }) => epoch === set.epoch)?.fork ?? 0;

  // A leader that has not seen the primary serve can only tell by what the standbys have received.
  const wasConnected = (other: HookResult | undefined): boolean =>
    servedMs === undefined
      ? other?.report?.epoch === set.epoch && other.report.position > fork
      : (other?.connectedMs ?? -1) >= servedMs;

  const isCutOff =
    standbys.every((other) => other?.report?.role === "standby" && !other.stall) &&
    standbys.some(wasConnected);
  if (!stall || !isCutOff) return {};

  const limitMs = Math.max(UNRESPONSIVE_MS, failoverDelayMs(now.view, set.primary ?? ""));
  const sinceMs = Math.max(stall.sinceMs, ...standbys.map((other) => other?.sinceMs ?? 0));
  return after(sinceMs, "is cut off from its standbys", limitMs);
}

function areStandbysAvailable(now: SetSituation, set: ReplicaSetRecord): boolean {
  const isAvailable = (unit: string) =>
    set.seats[unit]?.isJoining === false &&
    activePlacement(now, unit) !== undefined &&
    !["empty", "foreign", "rebuilding"].includes(reportOf(now, unit)?.role ?? "");

  return othersOf(now, set.primary).every(isAvailable);
}

/** No timeout here is needed for safety: a mistaken failover only interrupts the clients. */
function afterSilence(now: SetSituation, { unit, machine: id }: Placement): Verdict<string> {
  const { state } = now.view;
  const [machine, observed] = [state.machines.get(id), now.machines.get(id)];
  if (!machine || !observed || observed.obeysSinceMs !== undefined || state.maintenance) return {};

  const { ttlMs } = state.lease;
  const sentUntilMs = observed.lease.sentUntilMs();

  // After a planned change of leader, a slow first connection is more likely than a failure.
  const firstContactMs = machine.granted?.termMs ?? shortTtlMs(now.view) * FIRST_CONTACT_PER_TTL;
  const silentAtMs =
    sentUntilMs === undefined
      ? observed.keptSinceMs + firstContactMs
      : sentUntilMs - waitFor(ttlMs, now.clockErrors(machine)) + shortTtlMs(now.view) * SILENCE_PER_TTL;

  const againMs =
    Math.max(silentAtMs + failoverDelayMs(now.view, unit), observed.toleratedUntilMs) - now.nowMs;
  return againMs > 0 ? { againMs } : { task: `machine ${id} does not respond` };
}

// Switchovers and restarts

function isLeaving({ view, set }: SetSituation, unit: string): boolean {
  const machine = view.state.machines.get(set?.seats[unit]?.machine ?? "");
  return machine?.status !== "up" || machine.isRemoving || isEmptied(view.state, machine);
}

/** The standbys that a switchover could promote, the best first. */
export function switchoverTargets(now: SetSituation, set: ReplicaSetRecord): string[] {
  const positionOf = (unit: string) => connectionOf(now, unit)?.position ?? 0;
  return othersOf(now, set.primary)
    .filter((unit) => isInSync(now, unit) && isLaunched(now, unit) && !awaitsRestart(now, unit))
    .filter((unit) => missingSlots(now, unit).length === 0)
    .sort((a, b) => Number(isLeaving(now, a)) - Number(isLeaving(now, b)) || positionOf(b) - positionOf(a));
}

/** Why a standby that is in sync is no target of a switchover. */
export function slotWarning(now: SetSituation, unit: string): string | undefined {
  const missing = isInSync(now, unit) ? missingSlots(now, unit) : [];
  if (missing.length === 0) return undefined;
  return `no usable copy of logical slot ${missing.join(", ")} yet; the slot's consumer must read from it first`;
}

/** The standbys that a restart must consider. An instance that is stopped, or whose machine is away, holds up nothing. */
const presentStandbys = (now: SetSituation, set: ReplicaSetRecord): string[] =>
  othersOf(now, set.primary).filter(
    (unit) => isUnobservedInstance(now, unit) || (isLaunched(now, unit) && reachedPlacement(now, unit)),
  );

const isUnsettled = (now: SetSituation, unit: string): boolean =>
  awaitsRestart(now, unit) || !isInSync(now, unit);

/**
 * Whether the primary commits nothing, and both standbys have failed to copy from it since their restarts. The cause may be the
 * definition that the primary still runs, so a switchover might never become possible.
 */
function locksOutStandbys(now: SetSituation, set: ReplicaSetRecord): boolean {
  const isLockedOut = (unit: string): boolean => {
    const { rebuildFailedMs = -1, connectedMs = -1 } = now.lastCall(unit) ?? {};
    return rebuildFailedMs > connectedMs && !awaitsRestart(now, unit);
  };

  return primaryReport(now)?.blockedBy === "standbys" && othersOf(now, set.primary).every(isLockedOut);
}

/** The switchover that must precede a restart of the primary, the drain of its machine, or the use of a foreign disk. */
function plannedSwitchover(
  now: SetSituation,
  set: ReplicaSetRecord,
): { readonly reason: string; readonly target: string } | undefined {
  const primary = set.primary ?? "";
  const [target] = switchoverTargets(now, set);
  if (target === undefined) return undefined;

  const machine = now.view.state.machines.get(set.seats[primary]?.machine ?? "");
  if (machine && isEmptied(now.view.state, machine) && !isLeaving(now, target)) {
    return {
      reason: `machine ${machine.id} is ${machine.isDrained ? "drained" : "about to reboot"}`,
      target,
    };
  }

  // A disk from before a rebuild ignores all orders until an election has raised the epoch above its own.
  const ahead = othersOf(now, primary).find((unit) => (reportOf(now, unit)?.promised ?? 0) > set.epoch);
  if (ahead !== undefined && !isLeaving(now, target)) {
    return { reason: `${ahead} has a disk from an earlier cluster`, target };
  }

  if (!awaitsRestart(now, primary) || presentStandbys(now, set).some((unit) => isUnsettled(now, unit))) {
    return undefined;
  }

  return { reason: `${primary} must restart`, target };
}

/**
 * The instance for which the restart of `unit` waits. The standbys restart one after the other, and the primary after a
 * switchover, so that a bad definition stops at the first standby.
 */
export function restartsAfter(now: SetSituation, unit: string): string | undefined {
  const { set } = now;
  if (set?.phase !== "active" || !awaitsRestart(now, unit)) return undefined;

  const unobserved = othersOf(now, unit).find((other) => isUnobservedInstance(now, other));
  if (unobserved !== undefined) return unobserved;

  const others = presentStandbys(now, set).filter((other) => other !== unit);
  if (unit === set.primary) {
    if (locksOutStandbys(now, set)) return undefined;
    return others.find((other) => isUnsettled(now, other)) ?? others[0];
  }

  // A new leader does not know yet which standby acknowledges the writes.
  const uncalled = [set.primary ?? "", unit].find(
    (each) => reachedPlacement(now, each) && !now.lastCall(each),
  );
  if (uncalled !== undefined) return uncalled;
  if (!isInSync(now, unit)) return undefined;

  return others.find((other) => !isInSync(now, other) || (awaitsRestart(now, other) && other < unit));
}

// The record of progress

/** A disk that is reverted by less than this, and the age of its last report, goes unnoticed. */
const PROGRESS_MS = 10_000;

/**
 * Records the primary's timeline at once, and the progress of the disks at intervals (replica-sets.md, rules 7 and 8).
 * `recordedMs` is when this leader last did so.
 */
export function decideProgress(now: SetSituation, recordedMs: number | undefined): Verdict<Decision> {
  const { set, template } = now;
  const primary = primaryReport(now);
  if (!set || !primary) return {};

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
    const assignment = seats[unit];
    const hasAdvanced = !assignment?.reached || hasRegressed({ epoch, position }, assignment.reached);
    return assignment?.isJoining === false && hasAdvanced ? [{ disk: assignment.disk, position }] : [];
  });

  const { timeline } = primary;
  const isUnrecorded = !set.branches.some((branch) => branch.epoch === epoch && branch.timeline);
  if (timeline && isUnrecorded) {
    return { task: { kind: "replica-progress", template, epoch, timeline, disks } };
  }

  if (disks.length === 0) return {};
  const againMs = recordedMs === undefined ? 0 : recordedMs + PROGRESS_MS - now.nowMs;
  return againMs > 0 ? { againMs } : { task: { kind: "replica-progress", template, epoch, disks } };
}
