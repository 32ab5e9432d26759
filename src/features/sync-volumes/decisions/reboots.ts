// What a planned reboot has to know about a volume.

import type { SyncVolume } from "../state.ts";
import { isDeleted, type Observations } from "./observations.ts";
import { currentReport, isMirroring } from "./transitions.ts";

/** Whether reboots must wait for the second copy. That of the `next` machine to reboot would be lost again anyway. */
export function awaitsCopy(name: string, volume: SyncVolume, seen: Observations, next?: string): boolean {
  const { phase, primary, secondary } = volume;

  // No machine can take one, so the wait would never end.
  if (!secondary) return false;

  const own = currentReport(volume, primary, seen);
  if (own?.disk !== "current" || isDeleted(seen, name, primary)) return true;
  if (secondary.machine === next) return false;

  return phase !== "mirrored" || !isMirroring(own) || isDeleted(seen, name, secondary);
}

const STALLED_MS = 60_000;

export const isRebuilding = ({ primary }: SyncVolume, { reportOf, stalledMs }: Observations): boolean =>
  reportOf(primary.machine)?.peerDisk === "partial" && stalledMs < STALLED_MS;

/** Whether the primary would suspend its writes if this machine shut down now. */
export const dependsOn = (volume: SyncVolume, seen: Observations, machine: string): boolean =>
  volume.secondary?.machine === machine &&
  !(volume.phase === "alone" && currentReport(volume, volume.primary, seen));
