// After a common outage, such as a power cut, the machines return at different times. One that is still away may only
// be slower than the others, and its services need not fail over yet. This file records the order in which machines
// return, and the gap in their leases.

import { hooksOf } from "../feature.ts";
import { type ApplyContext, done } from "./command.ts";
import { generationAfterOutage } from "./generations.ts";
import { inForce } from "./replay.ts";
import {
  type Answer,
  type ClusterState,
  longestTermMs,
  type MachineRecord,
  type Placement,
} from "./state.ts";

declare module "./state.ts" {
  interface MachineRecord {
    /** The machines that have come back from an outage since a leader last reached this one. */
    readonly returnedEarlier?: readonly string[];
    /** The longest time for which it is known to have had no lease since then. */
    readonly leaseGap?: LeaseGap;
    /** When the cluster last returned from an outage, in ms since the epoch. */
    readonly clusterReturnedAt?: number;
  }
}

/** Times are in ms since the epoch. An exclusive unit has stopped if its failover delay fits between the two. */
interface LeaseGap {
  readonly from: number;
  readonly until: number;
  readonly defaultDelayMs: number;
}

/** How long a late machine is awaited. Servers boot up to two minutes apart, and a login may be retried only every 30 s. */
export const RETURN_WAIT_MS = 150_000;

/** An election or a stall must not count, because either can accompany the failure of a single machine. */
export const isOutage = ({ lease }: ClusterState, silentMs: number): boolean =>
  silentMs > lease.ttlMs + 10_000;

/** The cluster has been without a leader, so the status of every machine is out of date. */
export function noteClusterReturn(
  { state, at }: ApplyContext,
  { renewedUntil }: { renewedUntil: number | null },
): Answer {
  const { machines } = state;
  const returnedEarlier = [...machines.keys()];
  const date = inForce(state, "uncertain-outages") && { clusterReturnedAt: at };
  const ledUntil = hooksOf("state").flatMap((hooks) => hooks.ledUntil?.(state) ?? []);
  const endedAt = Math.max(renewedUntil ?? Infinity, ...ledUntil);

  for (const [id, machine] of machines) {
    const leaseGap = longerGap(machine, endedAt, at);
    machines.set(id, { ...machine, returnedEarlier, ...date, ...(leaseGap && { leaseGap }) });
  }

  if (inForce(state, "restored-disks")) {
    state.generation = Math.max(state.generation, generationAfterOutage(state, at));
  }

  return done();
}

/** A new leader dates a silence from its election, a little before it records the return. */
const BEFORE_RETURN_MS = 5_000;

/** Longer than a fence can postpone its reboot (lease.md, rule 25). */
const AFTER_RETURN_MS = 60_000;

/**
 * Whether the units of a failed machine may have stopped earlier than its recorded silence. That is so if no silence was recorded,
 * or if it began as the cluster returned: a fence may have stopped them during the outage, and a reboot erases its stamp.
 */
export function mayHaveStoppedEarlier({ machines }: ClusterState, { machine, bootId }: Placement): boolean {
  const { suspected, clusterReturnedAt = -Infinity } = machines.get(machine) ?? {};
  if (suspected?.bootId !== bootId) {
    return true;
  }

  const afterReturnMs = (suspected.silentSince ?? suspected.at) - clusterReturnedAt;
  return afterReturnMs > -BEFORE_RETURN_MS && afterReturnMs < AFTER_RETURN_MS;
}

/** A hold needs no renewals, and the members know nothing about those of another cluster. */
function longerGap(machine: MachineRecord, renewedUntil: number, until: number): LeaseGap | undefined {
  const { hold, granted, leaseInForce, leaseGap } = machine;
  if (hold || granted?.isForeign) return undefined;

  const from = renewedUntil + longestTermMs(machine) + leaseInForce.graceMs;
  const knownMs = leaseGap ? leaseGap.until - leaseGap.from : 0;
  return until - from > knownMs
    ? { from, until, defaultDelayMs: leaseInForce.failoverDelayMs ?? 0 }
    : undefined;
}

/** When a gap in the lease stopped the unit; infinite if none did. Only a leader that has reached the machine starts it again. */
export function fencedAt({ machines }: ClusterState, { machine, exclusive, delayS }: Placement): number {
  const gap = machines.get(machine)?.leaseGap;
  if (!gap || !exclusive) return Infinity;

  const at = gap.from + (delayS === undefined ? gap.defaultDelayMs : delayS * 1000);
  return at < gap.until ? at : Infinity;
}

/** Call it when a leader has reached a machine, before its status changes. */
export function noteMachineReturn({ state, at }: ApplyContext, id: string, bootId: string): void {
  const known = state.machines.get(id);
  if (!known || !inForce(state, "return-order")) return;

  const { returnedEarlier, leaseGap: _, ...machine } = known;
  if (returnedEarlier) state.machines.set(id, machine);
  if (machine.bootId === bootId && !isOutage(state, silentMs(machine, at))) return;

  for (const other of state.machines.values()) {
    if (other.id === id || other.status === "up" || other.status === "enrolled") continue;
    state.machines.set(other.id, { ...other, returnedEarlier: [...new Set(other.returnedEarlier).add(id)] });
  }
}

const silentMs = ({ status, suspected }: MachineRecord, at: number): number =>
  suspected && (status === "suspect" || status === "lost") ? at - (suspected.silentSince ?? suspected.at) : 0;
