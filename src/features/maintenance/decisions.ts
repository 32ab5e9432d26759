// A rolling reboot takes one machine at a time, and only while the rest of the cluster is healthy. The right to reboot
// is called the slot. This file decides the order of the machines and the next step of the one that has the slot.
// controller.ts performs the steps.

import type { Decision } from "../../core/cluster/command.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import { hooksOf } from "../../core/feature.ts";
import { isUnobserved, type Situation } from "../../core/leader/decisions/situation.ts";
import { type Checks, servingStatusOn, statusOn } from "../../core/leader/decisions/status.ts";
import type { Verdict } from "../../core/leader/queue.ts";
import type { MemberHealth } from "../../core/raft/consensus.ts";
import { refusals } from "../../core/schedule/constraint.ts";
import { draftOf, type InPieces } from "../../core/schedule/draft.ts";
import { isGlobalLoadedOn } from "../../core/schedule/fleet-rules.ts";
import type { DecisionHooks } from "../../core/schedule/hooks.ts";
import { planMove } from "../../core/schedule/move.ts";
import type { View } from "../../core/schedule/view.ts";
import { movingTo } from "../../core/schedule/wanted.ts";
import { templateOf } from "../../core/unit/name.ts";
import { describeStatus } from "../../core/unit/status.ts";
import { isPart } from "../../core/unit/unit.ts";
import { describeError } from "../../util/error.ts";
import { isRestored } from "../datasets/decisions/spec.ts";
import { areStandbysMoving } from "../datasets/decisions/standby-spread.ts";
import { assignedInGroup } from "../replica-sets/decisions/hooks.ts";
import type { VolumeReboots } from "../sync-volumes/controller/reboots.ts";
import type { DrainProgress } from "./controller/drains.ts";
import { applyMove } from "./decisions/rebalance.ts";
import { isRollingRebootOn, type RebootSlot } from "./state.ts";

/*
 * The state machine of a reboot. A machine passes through these states while it holds the reboot slot:
 *
 *   leaving --> rebooting --> settling --> the slot is free for the next machine
 *
 * leaving: its units are moving away. rebooting: it has been told to reboot, or is down. settling: it has a new boot ID, and
 * the cluster is not healthy yet. In every state, a problem that persists stops the rolling reboot.
 */

/** The inputs of decisions about reboots, in addition to the situation. */
export interface RebootFacts {
  readonly voters: readonly Voter[];
  readonly checks: Checks;
  readonly volumes: Omit<VolumeReboots, "prepare">;
  /** The progress of a machine's drain, or undefined if it is not being drained. */
  drainOf(machine: string): DrainProgress | undefined;
  /** Why clients may still be sent to the machine that holds the slot, if there is a reason. */
  pendingWithdrawal(): string | undefined;
  /** Whether this leader has told the machine to reboot. */
  wasSent(slot: RebootSlot): boolean;
}

/** A member with a vote. */
export interface Voter {
  readonly id: string;
  /** The address of its machine. */
  readonly host: string | undefined;
  readonly isLeader: boolean;
  readonly status: MemberHealth["status"];
}

export type RebootTask =
  | { readonly do: "propose"; readonly command: Decision }
  /** Transfers leadership before the leader's own machine reboots. */
  | { readonly do: "hand-over" }
  | { readonly do: "prepare-volumes" | "reboot"; readonly slot: RebootSlot };

/** How long a reboot waits for the cluster to become healthy. */
const HEALTHY_MS_MAX = 120_000;

/** How long a reboot waits for the standbys to be spread. It then proceeds anyway. */
const STANDBYS_MS_MAX = 60_000;

/** How long a reboot waits for units that no machine can take. A refusal can be transient. */
const STUCK_MS_MAX = 5_000;

/** How long the cluster may take to become healthy after a reboot. Large servers test their memory first. */
const RECOVERY_MS_MAX = 900_000;

/** How long a reboot or a drain waits for a job, and a reboot for an inhibitor lock, in milliseconds. */
export const BUSY_MS_MAX = 3_600_000;

/** Decides the next step of the machine that holds the slot, or grants the slot to the next machine. */
export function decideReboot(now: Situation, facts: RebootFacts): Verdict<RebootTask> {
  const { state } = now.view;
  const { rebootTurn: slot, rebootRound: round } = state;
  if (slot) return decideWithSlot(now, facts, slot);

  const next = isRollingRebootOn(state) ? round?.left[0] : undefined;
  if (!next) return {};

  const machine = state.machines.get(next.machine);
  if (!machine) return stop(`machine ${next.machine} was removed`);

  // The machine has been rebooted by other means.
  if (machine.bootId !== next.bootId && machine.status === "up") {
    return propose({ kind: "reboot-over", machine: next.machine, bootId: next.bootId });
  }

  const job = state.rebootRound?.mayInterrupt ? undefined : runningJob(now, machine);
  if (job !== undefined) return { ...stop(job), stableForMs: BUSY_MS_MAX };

  const problem = rebootObstacle(now, facts, machine);
  if (problem !== undefined) return { ...stop(problem), stableForMs: HEALTHY_MS_MAX };

  const wait = awaitCopies(facts, HEALTHY_MS_MAX, machine.id);
  if (wait) return wait;
  if (isLeadersMachine(facts, machine)) return { task: { do: "hand-over" } };

  // Services move to their standbys, of which the machine that has just rebooted has none yet.
  const grant = propose({ kind: "reboot-turn", machine: next.machine, bootId: next.bootId, isLock: false });
  return areStandbysMoving(now, machine.id) ? { ...grant, stableForMs: STANDBYS_MS_MAX } : grant;
}

function decideWithSlot(now: Situation, facts: RebootFacts, slot: RebootSlot): Verdict<RebootTask> {
  const { state } = now.view;
  const machine = state.machines.get(slot.machine);
  if (!machine) return stop(`machine ${slot.machine} was removed`);

  if (machine.bootId !== slot.bootId) {
    const regression = facts.volumes.regression(machine.id);
    if (regression !== undefined) return stop(`after its reboot, ${regression}`);

    const problem = clusterProblem(now, facts);
    if (problem === undefined) {
      return (
        awaitCopies(facts, RECOVERY_MS_MAX) ??
        propose({ kind: "reboot-over", machine: slot.machine, bootId: slot.bootId })
      );
    }

    return { ...stop(`after the reboot of machine ${machine.id}: ${problem}`), stableForMs: RECOVERY_MS_MAX };
  }

  if (machine.status !== "up" || facts.wasSent(slot)) {
    return {
      ...stop(`machine ${machine.id} did not come back after its reboot`),
      stableForMs: RECOVERY_MS_MAX,
    };
  }

  // An update agent gets the slot without a prior transfer of leadership.
  if (isLeadersMachine(facts, machine)) return { task: { do: "hand-over" } };

  const drain = facts.drainOf(machine.id);
  if (drain && drain.left > 0) {
    const [stuck] = drain.stuck;
    if (!stuck || drain.moving !== null || drain.stuck.length < drain.left) return {};
    if (slot.isLock || !state.rebootRound?.mayInterrupt) {
      return {
        ...stop(`cannot move ${stuck.unit} off machine ${machine.id}: ${stuck.reason}`),
        stableForMs: STUCK_MS_MAX,
      };
    }
  }

  const problem = rebootObstacle(now, facts, machine);
  if (problem !== undefined) return { ...stop(problem), stableForMs: HEALTHY_MS_MAX };

  const wait = awaitCopies(facts, HEALTHY_MS_MAX, machine.id);
  if (wait) return wait;
  if (facts.pendingWithdrawal() !== undefined) return {};

  const preparation = facts.volumes.preparation();
  if (preparation === "needed") return { task: { do: "prepare-volumes", slot } };
  return slot.isLock || preparation === "pending" ? {} : { task: { do: "reboot", slot } };
}

/** The rebuild of a large volume may take any time, so only one without progress stops the reboots. */
function awaitCopies(
  { volumes }: RebootFacts,
  stableForMs: number,
  next?: string,
): Verdict<RebootTask> | undefined {
  const problem = volumes.obstacle(next);
  if (problem === undefined) return undefined;
  return volumes.isRebuilding() ? {} : { ...stop(problem), stableForMs };
}

export const isLeadersMachine = ({ voters }: RebootFacts, { address }: MachineRecord): boolean =>
  voters.some(({ isLeader, host }) => isLeader && host === address);

const propose = (command: Decision): Verdict<RebootTask> => ({ task: { do: "propose", command } });
const stop = (reason: string): Verdict<RebootTask> => propose({ kind: "reboots-stopped", reason });

/** Why the machine that holds the slot cannot reboot yet, if there is a reason. */
export function slotObstacle(
  now: Situation,
  facts: RebootFacts,
  { machine: id }: RebootSlot,
): string | undefined {
  const machine = now.view.state.machines.get(id);
  if (!machine || isLeadersMachine(facts, machine)) return "leadership must move to another member first";

  const left = facts.drainOf(id)?.left ?? 0;
  if (left > 0) return `units still on the machine: ${left}`;

  const unprepared = facts.volumes.preparation() === "done" ? undefined : "its volumes are being prepared";
  return (
    rebootObstacle(now, facts, machine) ??
    facts.volumes.obstacle(id) ??
    facts.pendingWithdrawal() ??
    unprepared
  );
}

/**
 * Whether the group of `unit` may stay on a machine that it has failed to leave, because nothing of it runs or is about to start.
 * A service with snapshots must also be pinned there. Otherwise a reboot could fail it over to a copy that lacks its last writes,
 * for example once a full or drained machine has become available again.
 */
export function mayStay(now: Situation, unit: string, machine: string): boolean {
  const { view } = now;

  const isIdle = (name: string): boolean =>
    movingTo(view, name) === undefined &&
    ["exited", "process-failed"].includes(servingStatusOn(now, name, machine).code) &&
    ["completed", "failed"].includes(statusOn(now, name, machine).state);

  return (
    view.placedOn(machine).has(unit) &&
    [unit, ...view.catalog.group(unit)]
      .filter((name) => view.placedOn(machine).has(name))
      .every((name) => isIdle(name) && (!isRestored(view, name) || isPinned(view, name, machine)))
  );
}

/** Whether the unit files allow the group of `unit` no other machine. */
function isPinned(view: View, unit: string, machine: string): boolean {
  const isExcluded = (other: MachineRecord): boolean =>
    other.isWitness === true ||
    refusals(view, view.catalog.group(unit), other).some(({ constraint }) =>
      ["MachineID=", "MachineMetadata="].includes(constraint),
    );

  return [...view.state.machines.values()].every((other) => other.id === machine || isExcluded(other));
}

/** Whether a move would abort a run of this job. Backups do not count: a move makes its own. */
export function isJobRunning({ view, machines }: Situation, unit: string, machine: string): boolean {
  const { catalog, state } = view;
  const { active, sub = "" } = machines.get(machine)?.units?.of(unit).state ?? {};
  const isStarting = active === "activating" && !sub.startsWith("auto-restart");
  if (catalog.get(unit)?.flotilla.backup) return false;
  if (state.units.get(unit)?.desired === "launched")
    return isStarting && catalog.get(unit)?.isOneshot === true;

  return (
    (isStarting || sub === "running") && [...catalog.wanters(unit)].some((other) => other.endsWith(".timer"))
  );
}

/** Describes a job that a reboot of the machine would abort. */
export function runningJob(now: Situation, { id }: MachineRecord): string | undefined {
  if (isUnobserved(now, id)) return `machine ${id} is not connected`;

  const job = [...(now.machines.get(id)?.units?.units() ?? [])].find((unit) => isJobRunning(now, unit, id));
  return job && `job ${job} is still running on machine ${id}`;
}

/** Why a machine cannot reboot now, if there is a reason. */
export function rebootObstacle(
  now: Situation,
  facts: RebootFacts,
  machine: MachineRecord,
): string | undefined {
  const others = facts.voters.filter(({ host }) => host !== machine.address);
  const needed = Math.floor(facts.voters.length / 2) + 1;
  if (others.length < facts.voters.length && others.length < needed) {
    return `the cluster would lose quorum without the member on machine ${machine.id}`;
  }

  return clusterProblem(now, facts);
}

/** The first problem of any member, machine or unit, or undefined if the cluster is healthy. */
function clusterProblem(now: Situation, facts: RebootFacts): string | undefined {
  const { state } = now.view;
  const member = facts.voters.find(({ status }) => status !== "up");
  if (member) return `member ${member.id} is ${member.status}`;

  for (const { id, status } of state.machines.values()) {
    if (status !== "up") return `machine ${id} is ${status}`;
    if (now.machines.get(id)?.phase !== "ready") return `machine ${id} is not connected`;
  }

  for (const unit of state.units.keys()) {
    const problem = unitProblem(now, facts, unit);
    if (problem !== undefined) return `${unit} ${problem}`;
  }

  return undefined;
}

function unitProblem(now: Situation, { checks }: RebootFacts, name: string): string | undefined {
  const { state, catalog } = now.view;
  const unit = catalog.get(name);
  if (state.units.get(name)?.desired !== "launched" || !unit || unit.isTemplate) return undefined;
  if (unit.fleet.isGlobal) return globalUnitProblem(now, checks, name);

  const status = statusOn(now, name, state.placements.get(name)?.machine, checks);
  if (status.code === "done") return undefined;
  if (movingTo(now.view, name) !== undefined) return "is being moved";

  return status.state === "ready" ? undefined : describeStatus(status);
}

/** A global unit may exit successfully, or run only where another unit needs it. */
function globalUnitProblem(now: Situation, checks: Checks, name: string): string | undefined {
  for (const machine of now.view.state.machines.values()) {
    if (!isGlobalLoadedOn(now.view, name, machine)) continue;

    const status = statusOn(now, name, machine.id, checks);
    if (status.state !== "ready" && status.state !== "completed") {
      return describeStatus(status, `machine ${machine.id}`);
    }
  }

  return undefined;
}

/** The properties of a machine that determine its position in a rolling reboot. */
interface RebootCandidate {
  readonly id: string;
  readonly hasLeader: boolean;
  readonly hasPrimary?: boolean;
  /** The number of its exclusive units, which are down while they move. */
  readonly exclusive: number;
  readonly standbys?: readonly string[];
}

/**
 * Machines with a primary or with many exclusive units come last, and a standby precedes the machine of its service. The units
 * then move to rebooted machines, and only once.
 */
export function inRebootOrder<Each extends RebootCandidate>(candidates: readonly Each[]): Each[] {
  const left = new Map(candidates.map((one) => [one.id, one]));
  const secondMoves = ({ standbys = [] }: Each): number => standbys.filter((id) => left.has(id)).length;

  const compare = (a: Each, b: Each): number =>
    Number(a.hasPrimary === true) - Number(b.hasPrimary === true) ||
    secondMoves(a) - secondMoves(b) ||
    a.exclusive - b.exclusive ||
    Number(a.hasLeader) - Number(b.hasLeader) ||
    (a.id < b.id ? -1 : 1);

  return candidates.map(() => {
    const next = [...left.values()].reduce((best, one) => (compare(one, best) < 0 ? one : best));
    left.delete(next.id);
    return next;
  });
}

/** Whether a drain moves the unit. */
export const isMovable = (view: View, unit: string): boolean =>
  view.state.units.has(unit) && assignedInGroup(view.catalog, unit).length === 0;

/** The units of each group on a machine, in the order in which a drain moves them. */
function groupsOn(view: View, machine: string): string[][] {
  const here = [...view.placedOn(machine)].sort();
  const groups = new Set(here.map((unit) => view.catalog.group(unit)));
  return [...groups].map((group) => here.filter((unit) => group.includes(unit)));
}

/** The other machines that have the data of the groups on a machine, once for each group. */
export const standbysOf = (view: View, machine: string): string[] =>
  groupsOn(view, machine).flatMap((units) => {
    const scores = new Map<string, number>();
    for (const { scoreMachines } of hooksOf("decisions")) scoreMachines?.(view, units, scores);
    return [...scores].flatMap(([id, score]) => (id !== machine && score > 0 ? id : []));
  });

/** An exclusive group is down during each move, so it avoids the machines that have yet to reboot. Its data weigh more. */
function preferRebooted({ state }: View, units: readonly string[], scores: Map<string, number>): void {
  if (!isRollingRebootOn(state) || !units.some((unit) => state.placements.get(unit)?.exclusive)) return;

  // Instances must stay spread.
  if (units.some((unit) => !isPart(unit) && templateOf(unit) !== undefined)) return;

  for (const { machine } of state.rebootRound?.left ?? []) {
    scores.set(machine, (scores.get(machine) ?? 0) - 0.5);
  }
}

export const hooks: DecisionHooks = { scoreMachines: preferRebooted };

/** The move of a group before a reboot, or the reason that it cannot move. */
export interface RebootMove {
  readonly units: readonly string[];
  readonly from: string;
  readonly to?: string;
  readonly reason?: string;
}

/** Predicts the moves of a rolling reboot of these machines, each after the preceding ones. */
export function* planRebootMoves(
  view: View,
  machines: readonly string[],
  whyAway: (machine: MachineRecord) => string | undefined,
): InPieces<RebootMove[]> {
  const { view: draft } = yield* draftOf(view);
  if (view.volumeSurveyOf) draft.volumeSurveyOf = view.volumeSurveyOf;

  const moves: RebootMove[] = [];
  for (const [index, from] of machines.entries()) {
    const left = machines.slice(index).map((machine) => ({ machine, bootId: "" }));
    draft.state.rebootRound = { startedAt: 0, left, done: [], mayInterrupt: false, stopped: null };

    // A replica set hands its primary over, and its instances stay.
    for (const units of groupsOn(draft, from).filter(([unit = ""]) => isMovable(draft, unit))) {
      try {
        const { to } = planMove(draft, units[0] ?? "", undefined, whyAway);
        applyMove(draft, { units, to });
        moves.push({ units, from, to });
      } catch (error) {
        moves.push({ units, from, reason: describeError(error) });
      }

      yield;
    }
  }

  return moves;
}
