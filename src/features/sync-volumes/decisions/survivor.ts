// Both machines of a mirrored volume have lost their power, and only one has returned.
//
// Nothing can prove that its copy is complete. When a disk fails, DRBD goes on acknowledging writes from the other disk, and the
// failed one cannot record that. The leader records it soon afterwards, which limits what the copy can lack.

import { longestTermMs } from "../../../core/cluster/state.ts";
import { isEndless } from "../../../core/lease/bound.ts";
import { failoverDelayMs } from "../../../core/schedule/exclusive.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import type { SyncVolume } from "../state.ts";
import type { Observations } from "./observations.ts";
import { currentReport, isMirroring, isUnreadable, type Transition } from "./transitions.ts";

/** The failure of a secondary's disk needs no such record, because it ends the phase `mirrored`. */
export function recordDiskError(volume: SyncVolume, seen: Observations): Transition | undefined {
  const own = currentReport(volume, volume.primary, seen);
  if (volume.isUnconfirmed) return undefined;
  if (volume.hasDiskError) return own && isMirroring(own) ? { hasDiskError: false } : undefined;

  const witness = currentReport(volume, volume.secondary, seen);
  const hasFailed = own
    ? own.mount !== "no" && isUnreadable(own)
    : witness?.isPeerPrimary && witness.peerDisk === "failed";
  return hasFailed ? { hasDiskError: true } : undefined;
}

/** A machine signals a disk error at once. This allows for a lost signal and the next regular report. */
const REPORT_MS = 10_000;

/** Machines that get their power back together do not boot equally fast. */
const BOOT_MS = 60_000;

/** The period of writes that the survivor may lack. Undefined in any other situation, and if no limit is known. */
export function survivorRiskMs(view: View, volume: SyncVolume, seen: Observations): number | undefined {
  const { state } = view;
  const { unit, phase, contents, primary, secondary } = volume;
  if (phase !== "mirrored" || contents !== "inside" || volume.isUnconfirmed) return undefined;
  if (volume.hasDiskError || state.maintenance) return undefined;
  if (currentReport(volume, primary, seen)?.disk !== "unverified") return undefined;

  // The survivor has had a new lease since its return, so only the other machine's record may still show a longer one.
  const riskMs =
    REPORT_MS +
    Math.max(...[primary, secondary ?? primary].map(({ machine }) => unreportedMs(view, unit, machine)));
  return isEndless(riskMs) ? undefined : riskMs;
}

/** For how long a service can run on a machine that cannot report. */
function unreportedMs(view: View, unit: string, id: string): number {
  const record = view.state.machines.get(id) ?? view.state.leftLeases.get(id);
  if (!record || record.hold) return Infinity;

  const { leaseInForce } = record;
  return longestTermMs(record) + failoverDelayMs(view, unit, leaseInForce) + leaseInForce.graceMs;
}

/** Whether an explicit MaxDataLoss= takes the place of the operator's consent now. */
export function mayUseSurvivor(view: View, volume: SyncVolume, seen: Observations): boolean {
  const { unit, secondary } = volume;
  const riskMs = survivorRiskMs(view, volume, seen);
  if (riskMs === undefined || riskMs > (view.catalog.get(unit)?.flotilla.maxDataLossMs ?? 0)) return false;

  const { status = "lost" } = view.state.machines.get(secondary?.machine ?? "") ?? {};
  return status === "lost" && seen.stalledMs > BOOT_MS && isWanted(view, unit);
}
