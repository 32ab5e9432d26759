// A synchronous volume grows as its service fills it, on two machines at once. This file decides its size. Space that
// it has taken is not returned, so it takes none that cannot serve its purpose.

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

const roundDown = (bytes: number): number => Math.floor(bytes / STEP_BYTES) * STEP_BYTES;

const SPARE_BYTES_MAX = 10 * 2 ** 30;

/** A service that writes without end must fill its own volume, and not the disks of two machines. */
const spareBytes = (bytes: number): number => Math.min(bytes / 2, SPARE_BYTES_MAX);

/** The size to which a copy can grow on its machine. It also holds if the survey is older than the last growth. */
export function largestSize(name: string, copy: Copy, seen: Observations): number | undefined {
  const survey = seen.surveyOf(copy.machine);
  return survey && roomOf(survey) + (findCopy(seen, name, copy)?.bytes ?? 0);
}

/** An import or a restore has announced its size, and needs no margin. */
const isAnnounced = ({ wantedBytes, usedBytes }: FullReport): boolean => wantedBytes > usedBytes;

/** The size that would be comfortable with this much more data; 0 if the present one is. */
function ampleSize({ bytes }: SyncVolume, own: FullReport, moreBytes: number): number {
  const comfortable = (own.bytes - own.availableBytes + moreBytes) / GROW_AT;
  return comfortable > bytes && !isAnnounced(own) ? Math.max(1.5 * bytes, comfortable) : 0;
}

/** A forecast may be wrong. It counts only the room that both machines are known to have, less the spare of the new size. */
function forecastLimit(name: string, { primary, secondary }: SyncVolume, seen: Observations): number {
  const limit = Math.min(
    ...[primary, secondary ?? primary].map((copy) => largestSize(name, copy, seen) ?? 0),
  );
  return roundDown(Math.max(limit / 1.5, limit - SPARE_BYTES_MAX));
}

/** Whether it is worth pausing a bulk load until the volume has grown. */
export function canGrowAhead(name: string, volume: SyncVolume, seen: Observations): boolean {
  const isGrowing = (seen.reportOf(volume.primary.machine)?.bytes ?? 0) < volume.bytes;
  return !volume.isFull && (isGrowing || forecastLimit(name, volume, seen) > volume.bytes);
}

/** The size that a volume should have, if its machines have room for `limit`. */
function targetSize(volume: SyncVolume, own: FullReport, declared: number, limit: number): number {
  const { bytes } = volume;
  const lacking = own.wantedBytes - own.usedBytes - own.availableBytes;
  const requested = [declared, bytes + lacking / USABLE_SHARE].map(roundSize).filter((size) => size <= limit);
  const automatic = roundDown(Math.min(ampleSize(volume, own, 0), limit - spareBytes(bytes)));

  return Math.max(bytes, automatic, ...requested);
}

/** A size that the primary has no room for would block every smaller one. It may still reach a size that was withdrawn. */
function correctSize(
  name: string,
  { bytes, primary }: SyncVolume,
  own: FullReport,
  seen: Observations,
): number {
  if (own.bytes >= bytes) return Math.max(bytes, roundDown(own.bytes + STEP_BYTES / 2));

  const isRefused = own.problem !== undefined && (largestSize(name, primary, seen) ?? bytes) < bytes;
  const allocated = findCopy(seen, name, primary)?.bytes ?? 0;
  return isRefused && allocated >= roundDown(own.bytes) ? Math.min(bytes, allocated) : bytes;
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

  const corrected = correctSize(name, volume, own, seen);
  if (corrected !== bytes) return { bytes: corrected };

  const here = largestSize(name, primary, seen);
  const there = (secondary && largestSize(name, secondary, seen)) ?? (phase === "alone" ? here : undefined);
  const isSurveyed = here !== undefined && there !== undefined;
  const hasGrown = own.bytes >= bytes;

  // Another program may have taken the secondary's room since the last decision.
  const isBlocked = !hasGrown && currentReport(volume, secondary, seen)?.problem !== undefined;
  if (isSurveyed && (hasGrown || isBlocked)) {
    const ahead = Math.min(ampleSize(volume, own, own.incomingBytes), forecastLimit(name, volume, seen));
    const possible = Math.max(roundDown(ahead), targetSize(volume, own, declared, Math.min(here, there)));
    if (hasGrown && possible > bytes) return { bytes: possible };

    const needed = hasGrown ? targetSize(volume, own, declared, here) : bytes;
    const isRequired = isBlocked || needed === roundSize(declared) || isAnnounced(own);

    // There is only one good copy during a rebuild, which a little more room does not justify.
    const isWorthwhile = isRequired
      ? needed > there && (isBlocked || needed > bytes)
      : needed >= 1.25 * bytes;
    const relocation = isWorthwhile && relocate(needed + (isRequired ? 0 : spareBytes(bytes)));
    if (relocation) return { ...relocation, bytes: needed };
  } else if (own.problem === undefined) {
    return undefined;
  }

  const isFull = own.bytes - own.availableBytes > (volume.isFull ? GROW_AT : WARN_AT) * own.bytes;
  return isFull === volume.isFull || isAnnounced(own) ? undefined : { isFull };
}
