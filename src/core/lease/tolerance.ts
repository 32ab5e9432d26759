// A longer lease rides out longer network faults, but delays every failover. This file computes the lease of a new
// cluster from the faults that it should tolerate.

import { defaultLease, type LeaseParameters, leaseParameters, ttlMaxMs } from "./bound.ts";

export const TOLERATED_BLACKOUT_MS = 5_000;
export const TOLERATED_ROUND_TRIP_MS = 200;

/** What a lease must cover besides a blackout of all machines: its age at the start, an election, and new logins. */
const RECOVERY_ROUND_TRIPS = 20;

/** Every failover also waits for this, so it is what the TTL leaves of a failover in 16 s. */
const GRACE_MS = 1_500;

/** The lease that `init` writes for machines that are this far apart. */
export function leaseForRoundTrip(roundTripMs: number): LeaseParameters {
  const recoveryMs = RECOVERY_ROUND_TRIPS * Math.max(roundTripMs, TOLERATED_ROUND_TRIP_MS);
  const ttlMs = Math.ceil((TOLERATED_BLACKOUT_MS + recoveryMs) / 1000) * 1000;
  return leaseParameters({ ttlMs: Math.min(ttlMs, ttlMaxMs), graceMs: GRACE_MS });
}

/** The lease that `init` writes for round trips of up to 200 ms. A cluster file without a lease gets `defaultLease`. */
export const standardLease: LeaseParameters = leaseForRoundTrip(TOLERATED_ROUND_TRIP_MS);

/** The blackout that a TTL rides out at the tolerated round trip. */
export const blackoutWithinMs = (ttlMs: number): number =>
  Math.max(0, ttlMs - RECOVERY_ROUND_TRIPS * TOLERATED_ROUND_TRIP_MS);

/** How much longer a failover waits for this lease than for the built-in one, in whole seconds. */
export const addedWaitS = ({ ttlMs, graceMs }: LeaseParameters): number =>
  Math.max(0, Math.ceil((ttlMs + graceMs - defaultLease.ttlMs - defaultLease.graceMs) / 1000));
