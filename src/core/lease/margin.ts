// A renewal that arrives just in time is a warning that the lease is too short for the network. This file keeps the
// worst recent renewal, and suggests a longer lease.

import { ttlMaxMs } from "./bound.ts";

/** A renewal that came close to the end of the lease before it, or shortly after. */
export interface LateRenewal {
  /** How much of the previous lease had passed. Normally that is a fifth of the TTL. */
  readonly afterMs: number;
  readonly ttlMs: number;
  readonly atMs: number;
}

const LATE_PER_TTL = 0.6;

/** A longer gap is an outage, which the TTL is not meant to cover. */
const OUTAGE_PER_TTL = 2;
const REMEMBERED_MS = 600_000;

export const isRelevant = (late: LateRenewal, ttlMs: number, nowMs: number): boolean =>
  late.ttlMs === ttlMs && nowMs - late.atMs < REMEMBERED_MS;

/** The worst recent renewal, given the one so far and the next renewal. */
export function worstRenewal(known: LateRenewal | undefined, next: LateRenewal): LateRenewal | undefined {
  const { afterMs, ttlMs, atMs } = next;
  if (afterMs < ttlMs * LATE_PER_TTL || afterMs > ttlMs * OUTAGE_PER_TTL) return known;
  return known && isRelevant(known, ttlMs, atMs) && known.afterMs > afterMs ? known : next;
}

/** The leader suspects a machine that is silent for a third of the TTL. */
export const suggestTtlMs = ({ afterMs }: LateRenewal): number =>
  Math.min(ttlMaxMs, Math.ceil((3 * afterMs) / 1000) * 1000);
