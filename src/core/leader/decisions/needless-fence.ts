// If the lease is shorter than the network's usual blackouts, healthy machines stop their units again and again. This
// file finds such a case in the recent events, so that the cluster can suggest a longer lease.

import type { ClusterState } from "../../cluster/state.ts";
import { ttlMaxMs } from "../../lease/bound.ts";
import { blackoutWithinMs, standardLease } from "../../lease/tolerance.ts";
import { LEASE_EXPIRED } from "../../reconcile/plan.ts";

/** A machine's lease expired, but the machine returned in the same boot. */
export interface NeedlessFence {
  readonly ttlMs: number;
  readonly suggestedTtlMs: number;
  /** The blackout that the suggested TTL rides out. */
  readonly toleratedMs: number;
}

const REMEMBERED_MS = 24 * 3_600_000;

/** A longer absence is an outage, which a lease is not meant to cover. */
const ABSENCE_MS_MAX = 20_000;
const MARGIN_MS = 3_000;

/**
 * Finds the longest recent one under the present lease. It reads the events, because a blackout often changes the leader too. If they
 * do not tell how long the quorum was lost, the suggestion is only the next step. `hasOtherCause`
 * excludes the fences that a longer lease would not cure.
 */
export function findNeedlessFence(
  state: ClusterState,
  machine: string,
  wallMs: number,
  hasOtherCause: (at: number) => boolean = () => false,
): NeedlessFence | undefined {
  const { ttlMs } = state.lease;
  let suspectedAt: number | undefined;
  let absentMs = 0;
  let hasFailedOver = false;
  let absences: number[] = [];

  for (const event of state.events) {
    if (event.kind === "lease") absences = [];
    if (event.machine !== machine || "message" in event) continue;

    let isFenced = event.kind === "restarted" && event.reason.includes(LEASE_EXPIRED);
    if (event.kind === "restarted" && event.fencedAt !== undefined) {
      const delayS = state.placements.get(event.unit)?.delayS;
      const delayMs = delayS === undefined ? (state.lease.failoverDelayMs ?? 0) : delayS * 1000;
      absentMs = event.at - event.fencedAt + delayMs;
      isFenced = true;
    }

    if (event.kind === "suspect") suspectedAt = event.at;
    if (event.kind === "released" && event.proof.kind === "lease-bound") hasFailedOver = true;

    if (event.kind === "machine-up") {
      absentMs = event.hasRebooted ? 0 : event.at - (suspectedAt ?? event.at);
      isFenced = hasFailedOver && !event.hasRebooted;
      hasFailedOver = false;
      suspectedAt = undefined;
    }

    const counts = isFenced && absentMs <= ABSENCE_MS_MAX && wallMs - event.at < REMEMBERED_MS;
    if (counts && !hasOtherCause(event.at)) absences.push(absentMs);
  }

  if (absences.length === 0) return undefined;

  // A machine is suspected within one TTL of its last answer.
  const neededMs = Math.ceil((ttlMs + Math.max(...absences) + MARGIN_MS) / 1000) * 1000;
  const suggestedTtlMs = Math.max(neededMs, standardLease.ttlMs);
  if (suggestedTtlMs > ttlMaxMs) return undefined;

  return { ttlMs, suggestedTtlMs, toleratedMs: blackoutWithinMs(suggestedTtlMs) };
}
