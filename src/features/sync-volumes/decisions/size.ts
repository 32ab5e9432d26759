// Decides how large a volume is. Space that it has taken is not returned, so it takes none that cannot serve its purpose.

import type { Copy, SyncVolume } from "../state.ts";
import { roomOf } from "./hooks.ts";
import { type FullReport, findCopy, type Observations } from "./observations.ts";
import { currentReport, type Transition } from "./transitions.ts";

/** watch.sh has the same threshold. */
const GROW_AT = 0.7;
const WARN_AT = 0.8;
const STEP_BYTES = 64 * 2 ** 20;
/** XFS keeps some of each addition for its metadata. */
const USABLE_SHARE = 0.95;

export const roundSize = (bytes: number): number => Math.ceil(bytes / STEP_BYTES) * STEP_BYTES;

/** A service that writes without end must fill its own volume, and not the disks of two machines. */
const spareBytes = (bytes: number): number => Math.min(bytes / 2, 10 * 2 ** 30);

/** The size to which a copy can grow on its machine. It also holds if the survey is older than the last growth. */
export function largestSize(name: string, copy: Copy, seen: Observations): number | undefined {
  const survey = seen.surveyOf(copy.machine);
  return survey && roomOf(survey) + (findCopy(seen, name, copy)?.bytes ?? 0);
}

/** An import or a restore has announced its size, and needs no margin. */
const isAnnounced = ({ wantedBytes, usedBytes }: FullReport): boolean => wantedBytes > usedBytes;

/** The size that a volume should have, if its machines have room for `limit`. */
function targetSize({ bytes }: SyncVolume, own: FullReport, declared: number, limit: number): number {
  const lacking = own.wantedBytes - own.usedBytes - own.availableBytes;
  const requested = [declared, bytes + lacking / USABLE_SHARE].map(roundSize).filter((size) => size <= limit);
  const comfortable = (own.bytes - own.availableBytes + own.incomingBytes) / GROW_AT;
  const ample = comfortable > bytes && !isAnnounced(own) ? Math.max(1.5 * bytes, comfortable) : 0;
  const automatic = Math.floor(Math.min(ample, limit - spareBytes(bytes)) / STEP_BYTES) * STEP_BYTES;
  return Math.max(bytes, automatic, ...requested);
}

/** `relocate` moves the second copy to a machine with that much room, if there is one. */
export function changeSize(
  name: string,
  volume: SyncVolume,
  declared: number,
  seen: Observations,
  relocate: (roomBytes: number) => Transition | undefined,
): Transition | undefined {
  const { bytes, primary, secondary, phase } = volume;
  const own = currentReport(volume, primary, seen);
  if (!own?.usedBytes) return undefined;
  const here = largestSize(name, primary, seen);
  const there = (secondary && largestSize(name, secondary, seen)) ?? (phase === "alone" ? here : undefined);
  const isSurveyed = here !== undefined && there !== undefined;
  const hasGrown = own.bytes >= bytes;
  // Another program may have taken the secondary's room since the last decision.
  const isBlocked = !hasGrown && currentReport(volume, secondary, seen)?.problem !== undefined;
  if (isSurveyed && (hasGrown || isBlocked)) {
    const possible = hasGrown ? targetSize(volume, own, declared, Math.min(here, there)) : bytes;
    if (possible > bytes) return { bytes: possible };
    const needed = hasGrown ? targetSize(volume, own, declared, here) : bytes;
    const isRequired = isBlocked || needed === roundSize(declared) || isAnnounced(own);
    // There is only one good copy during a rebuild, which a little more room does not justify.
    const isWorthwhile = isRequired
      ? needed > there && (isBlocked || needed > bytes)
      : needed >= 1.25 * bytes;
    const relocation = isWorthwhile && relocate(needed + (isRequired ? 0 : spareBytes(bytes)));
    if (relocation) return { ...relocation, bytes: needed };
  } else if (own.problem === undefined) return undefined;
  const isFull = own.bytes - own.availableBytes > (volume.isFull ? GROW_AT : WARN_AT) * own.bytes;
  return isFull === volume.isFull || isAnnounced(own) ? undefined : { isFull };
}
