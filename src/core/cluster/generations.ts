// Machines store generations beside their data, where the highest one counts. The count must therefore not repeat itself
// when the cluster continues from an earlier state.

import type { ClusterState } from "./state.ts";

/**
 * The gap between the generations of the old and the new cluster. The old one may keep running, and must never assign a
 * generation that the new one uses.
 */
export const GENERATIONS_APART = 2 ** 32;

const COUNTED_SINCE = Date.UTC(2026, 0);

/**
 * The generation to which the count skips after an outage, because the members may have returned with restored disks. It is the time
 * in seconds, which grows faster than the count. It stays within the range of this cluster, and is 0 if the clock is implausible.
 */
export function generationAfterOutage({ generation }: ClusterState, returnedAt: number): number {
  const seconds = Math.floor((returnedAt - COUNTED_SINCE) / 1000);
  const first = generation - (generation % GENERATIONS_APART);
  return seconds > 0 && seconds < GENERATIONS_APART / 2 ? first + seconds : 0;
}
