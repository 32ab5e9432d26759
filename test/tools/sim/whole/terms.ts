import { defaultLease, type LeaseParameters, leaseParameters } from "../../../../src/core/lease/bound.ts";

/**
 * The lease that a cluster begins with. With the default one S is most of the bound, and hides what counts too little of
 * the rest: others are long and renewed rarely, or have a short S.
 */
export function drawLease(random: () => number): LeaseParameters {
  const drawn = [random(), random(), random(), random()] as const;
  if (random() < 0.4) return defaultLease;

  const isQuick = drawn[2] < 0.7;
  const unmountAfterMs = isQuick ? 100 : 100 + Math.floor(drawn[0] * 300);
  return leaseParameters({
    ttlMs: 1_000 + Math.floor(drawn[1] * 9_000),
    renewalsPerTtl: drawn[3] < 0.6 ? 5 : 10,
    graceMs: isQuick ? 100 : 100 + Math.floor(drawn[2] * 1_000),
    unmountAfterMs,
    rebootAfterMs: unmountAfterMs + 200 + (isQuick ? 0 : Math.floor(drawn[3] * 300)),
  });
}
