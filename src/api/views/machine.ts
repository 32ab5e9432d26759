// Builds the API's view of a machine or a member. Any member knows the replicated facts; the leader adds what it
// observes, such as the state of the connection and the progress of a drain. ../contract/machine.ts describes the
// fields.

import { isHolding } from "../../core/cluster/leases.ts";
import { givenName } from "../../core/cluster/machine-names.ts";
import { isBeingRemoved } from "../../core/cluster/machines.ts";
import { isAwaited } from "../../core/cluster/restore.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import { findNeedlessFence } from "../../core/leader/decisions/needless-fence.ts";
import type { Situation } from "../../core/leader/decisions/situation.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { countedClockPpm } from "../../core/lease/clock-error.ts";
import { suggestTtlMs } from "../../core/lease/margin.ts";
import { parseHostKey } from "../../core/machine/ssh/host-key.ts";
import type { ClusterMember, MemberHealth } from "../../core/raft/consensus.ts";
import { removalObstacle } from "../../core/schedule/removal.ts";
import type { View } from "../../core/schedule/view.ts";
import { descriptionOf, directoriesLeftByMove } from "../../features/datasets/decisions/data-loss.ts";
import { viewPool } from "../../features/datasets/routes/pool.ts";
import { wasAnyMachineShort } from "../../features/memory/decisions/readings.ts";
import { viewShortage } from "../../features/memory/routes/views.ts";
import type { LeftBehind } from "../contract/common.ts";
import type { MachineRole, MachineStatus, MachineView } from "../contract/machine.ts";
import type { MemberView } from "../contract/member.ts";
import { type Leading, machineRefOf } from "../routes/leading.ts";

/** The replicated facts about a machine. Only the leader knows the rest. */
function agreedMachine({ tally, placedOn, state }: View, machine: MachineRecord) {
  const { id, address, port, user, metadata, bootId, hostKey, isExclusiveCapable, capacity, fence } = machine;
  return {
    id,
    address,
    ...(machine.publicAddress && { publicAddress: machine.publicAddress }),
    ...(machine.mesh && { mesh: machine.mesh }),
    port,
    user,
    name: givenName(machine) ?? null,
    metadata,
    bootId,
    fingerprint: parseHostKey(hostKey).fingerprint,
    hostKey,
    units: placedOn(id).size,
    isExclusiveCapable,
    ...(machine.isWitness && { isWitness: true }),
    clockRatePpm: countedClockPpm(machine.clockRatePpm),
    fence: fence && { ...fence, secrets: Object.keys(fence.secrets) },
    capacity,
    reserved: tally.reserved(id),
    ...(machine.memoryShortage && { memoryShortage: viewShortage(machine) }),
    ...(state.rebootTurn?.machine === id ? { isRebooting: true } : {}),
    ...(state.maintenance && {
      maintenance: {
        until: new Date(state.maintenance.until).toISOString(),
        isConfirmed: !isExclusiveCapable || isHolding(state, machine),
      },
    }),
  };
}

/** A machine as a follower sees it. */
export const viewAgreedMachine = (view: View, machine: MachineRecord): MachineView => ({
  ...agreedMachine(view, machine),
  status: statusOf(machine, "unknown"),
  statusReason: machine.statusReason,
  member: null,
  role: null,
  takeoverInMs: null,
  drain: null,
});

export function viewMachine(
  { controllers, reachability, takeoverInMs, drains, view, situation }: Leader,
  machine: MachineRecord,
  member: { readonly id: string; readonly role: MachineRole } | null,
): MachineView {
  const { id } = machine;
  const controller = controllers.get(id);
  const obstacle = machine.isDrainedForRemoval ? removalObstacle(view, id) : undefined;

  // The current problem says more than the reason for which the machine was first suspected.
  const problem = controller?.problem ?? machine.statusReason ?? obstacle ?? null;
  const drain = machine.isWitness ? undefined : drains.progress(id);

  // Without an obstacle, units that cannot move are about to be evicted, and do not hold up the removal.
  const isEvicting = machine.isDrainedForRemoval && obstacle === undefined;
  const late = controller?.lease.lateRenewal();

  const needlessFence = findNeedlessFence(view.state, id, situation().wallMs, (at) =>
    wasAnyMachineShort(view.state, at),
  );

  const reachers = reachability.reachedBy(id);
  return {
    ...agreedMachine(view, machine),
    status: isAwaited(view.state, id)
      ? "waiting"
      : statusOf(machine, controller?.phase === "ready" ? "ready" : "connecting"),
    statusReason: reachers.length > 0 ? `${problem}; reachable from ${reachers.join(", ")}` : problem,
    member: member?.id ?? null,
    role: member?.role ?? null,
    takeoverInMs: takeoverInMs(id) ?? null,
    drain: drain ? { ...drain, ...(isEvicting && { stuck: [] }) } : null,
    ...(late && {
      lateRenewal: { afterMs: late.afterMs, ttlMs: late.ttlMs, suggestedTtlMs: suggestTtlMs(late) },
    }),
    ...(controller?.isReplaced && controller.phase !== "ready" && { isReplaced: true }),
    ...(needlessFence && { needlessFence }),
    ...(controller?.frozenDirectories?.length && { frozenDirectories: controller.frozenDirectories }),
    ...(controller?.meshFilter?.fault && { meshFilter: controller.meshFilter.fault }),
    ...(controller?.pool && { pool: viewPool(controller.pool, controller.poolUsage) }),
    ...(view.state.rebootTurn?.machine === id && isLockOverdue(situation()) && { isRebootOverdue: true }),
  };
}

const LOCK_OVERDUE_MS = 30 * 60_000;

/** Zincati keeps its turn when an update fails. The turn is only reported, because the updater may still reboot the machine. */
function isLockOverdue({ view: { state }, wallMs }: Situation): boolean {
  // If the event has been dropped, the turn is older than all remaining events.
  const granted = state.events.findLast(({ kind }) => kind === "reboot-turn") ?? state.events[0];
  return state.rebootTurn?.isLock === true && wallMs - (granted?.at ?? wallMs) >= LOCK_OVERDUE_MS;
}

function statusOf(machine: MachineRecord, whileUp: MachineStatus): MachineStatus {
  if (isBeingRemoved(machine)) return "removing";
  const { status } = machine;
  return status === "draining" || status === "suspect" || status === "lost" ? status : whileUp;
}

export function viewMember(
  { id, address, isVoter, announced }: ClusterMember,
  health: MemberHealth,
  leader: string | undefined,
): MemberView {
  const endsMs = announced?.certificateEndsMs ?? null;
  return {
    id,
    address,
    isVoter,
    ...health,
    role: id === leader ? "leader" : "follower",
    version: announced?.version ?? null,
    format: announced?.formats.max ?? null,
    certificateEnds: endsMs === null ? null : new Date(endsMs).toISOString(),
  };
}

/** The directories that stay on `machine` when these units move away from it. */
export function directoriesLeft(leading: Leading, units: Iterable<string>, machine: string): LeftBehind[] {
  return [...units].flatMap((unit) =>
    directoriesLeftByMove(leading.leader.view.catalog, unit).map((directory) => ({
      unit,
      directory: directory.text,
      ...descriptionOf(directory),
      machine: machineRefOf(leading, machine),
    })),
  );
}

/** The field of an answer, which is absent if nothing is left behind. */
export const leftBehindField = (leftBehind: readonly LeftBehind[]): { leftBehind?: readonly LeftBehind[] } =>
  leftBehind.length > 0 ? { leftBehind } : {};
