import { defaultLease, type LeaseParameters } from "../../core/lease/bound.ts";
import {
  addedWaitS,
  standardLease,
  TOLERATED_BLACKOUT_MS,
  TOLERATED_ROUND_TRIP_MS,
} from "../../core/lease/tolerance.ts";

/** The lines of cluster.toml that set a lease. They belong before the first table. */
export const formatLease = ({ ttlMs, graceMs }: LeaseParameters = standardLease): string =>
  `lease.ttl_ms = ${ttlMs}\nlease.grace_ms = ${graceMs}\n`;

export const leaseSettings = (lease: LeaseParameters): string[] => [
  "",
  "# A machine that is cut off keeps its stateful services for ttl_ms, and then has grace_ms to stop them. A failover waits for both.",
  `# These values ride out a network failure of ${TOLERATED_BLACKOUT_MS / 1000} s. On a quiet LAN, ${defaultLease.ttlMs} and ${defaultLease.graceMs} shorten that wait by about ${addedWaitS(lease)} s.`,
  "# The price: a failure of little more than a second then stops services, and can reboot a busy machine.",
  formatLease(lease).trimEnd(),
];

export function explainLease({ ttlMs }: LeaseParameters, roundTripMs: number | null): string {
  const distance =
    roundTripMs === null
      ? `could not be measured, and is assumed to be at most ${TOLERATED_ROUND_TRIP_MS} ms`
      : `is up to ${roundTripMs} ms`;
  return `The round trip between the machines ${distance}; a lease of ${ttlMs / 1000} s rides out network failures of ${TOLERATED_BLACKOUT_MS / 1000} s`;
}
