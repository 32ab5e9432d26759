// DRBD cannot tell a disk that was restored from a provider's backup from one that has only lost its power. It would copy
// just the recent writes, perhaps in the wrong direction, and call two different disks equal.
//
// So each connected copy counts ticks on its disk, and stores the last tick of its peer. After a boot, a copy connects
// only if it has reached the tick that its peer remembers. Otherwise it is behind, and the volume continues without it.

import type { SyncVolume } from "../state.ts";
import type { FullReport, Observations } from "./observations.ts";
import { currentReport, type Transition, usableMachines } from "./transitions.ts";

/** The fields of an order, given the peer's report; null without a peer. A new order is urgent, so only a repeated one ticks. */
export function tickFields(
  peer: FullReport | undefined | null,
  isRepeated: boolean,
): Record<string, string | number> {
  if (peer === undefined) return { least_tick: "unknown" };
  if (!peer?.ticks) return {};

  return { least_tick: peer.ticks.ofPeer, ...(isRepeated && { peer_tick: peer.ticks.own }) };
}

/** A primary that is behind first becomes the secondary. The secondary's files are then left to the operator. */
export function dropRestoredCopy(volume: SyncVolume, seen: Observations): Transition | undefined {
  const { primary, secondary, isFaulty, hasDiskError } = volume;
  const [own, other] = [primary, secondary].map((copy) => currentReport(volume, copy, seen));
  if (!own || !secondary || volume.isUnconfirmed) return undefined;

  // A primary that was writing alone may have started again before its peer could be asked.
  if (own.ticks?.isBehind && own.mount === "no") {
    return !isFaulty && usableMachines(volume).includes(secondary.machine) ? { isFaulty: true } : undefined;
  }

  if (!own.ticks?.isBehind && !other?.ticks?.isBehind) return undefined;
  if (own.disk === "current") return { phase: "alone", secondary: null };

  // The only copy that could have had later writes has lost them.
  return own.disk === "unverified" && !hasDiskError
    ? { phase: "forced", secondary: null, isFaulty: false }
    : undefined;
}
