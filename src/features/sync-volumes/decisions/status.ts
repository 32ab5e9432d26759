// Derives what users are told about a synchronous volume, from its record and the machines' reports: its state, why it
// has only one good copy, and why its service waits.

import { isRebooting } from "../../../core/cluster/placements.ts";
import type { View } from "../../../core/schedule/view.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import type { VolumeStatus } from "../../datasets/routes/volume-status.ts";
import type { Copy, SyncVolume } from "../state.ts";
import { hasContents } from "./hooks.ts";
import { describeMissing, findCopy, isDeleted, type Observations } from "./observations.ts";
import { FIRST_PORT } from "./ports.ts";
import { survivorRiskMs } from "./survivor.ts";
import { currentReport, orderFor, replacementDelayMs, usableMachines } from "./transitions.ts";
import { chooseMachine, statusOf } from "./volume.ts";

const isLost = ({ state }: View, id: string): boolean =>
  (state.machines.get(id)?.status ?? "lost") === "lost";

/** Why the service cannot start until a machine returns or a person accepts a loss. */
function whyUnusable(view: View, volume: SyncVolume, seen: Observations): string | undefined {
  const { primary, secondary, phase, access } = volume;
  if (!hasContents(volume) || (access === "down" && !view.state.units.has(volume.unit))) return undefined;
  if (volume.isUnconfirmed) return "an unreachable machine may have a later copy";

  const isHopeless = (copy: Copy): boolean => {
    const report = currentReport(volume, copy, seen);
    if (!report) return isLost(view, copy.machine);

    const isRecovering = report.disk === "unverified" ? phase === "forced" : report.peerDisk === "current";
    return report.disk !== "current" && !isRecovering;
  };

  const hasSuccessor = secondary !== null && usableMachines(volume).includes(secondary.machine);
  if (!isHopeless(primary) || (hasSuccessor && !isHopeless(secondary))) return undefined;

  const disk = currentReport(volume, primary, seen)?.disk;
  if (disk === undefined) return `its latest data are on machine ${primary.machine}, which is lost`;
  if (disk === "failed" || disk === "missing" || !secondary) {
    return `its copy on machine ${primary.machine} is ${disk}`;
  }

  return `its copy on machine ${primary.machine} may lack writes that machine ${secondary.machine} has`;
}

/** The best intact copy on a reachable machine. */
export const lastResort = (
  name: string,
  { primary, secondary, retired }: SyncVolume,
  seen: Observations,
): Copy | undefined =>
  [
    seen.reportOf(primary.machine)?.ticks?.isBehind ? [] : primary,
    secondary ?? [],
    primary,
    retired.toReversed(),
  ]
    .flat()
    .find((copy) => ["current", "unverified"].includes(findCopy(seen, name, copy)?.disk ?? ""));

/** The text before the first semicolon is shown when consent is requested. */
export function whyWaiting(
  view: View,
  name: string,
  volume: SyncVolume,
  seen: Observations,
): string | undefined {
  const cause = whyUnusable(view, volume, seen);
  if (cause === undefined) return undefined;

  const { unit, phase, primary } = volume;
  const remedy = `repair the machine, or run: flotillactl data accept-loss ${unit}`;
  const riskMs = survivorRiskMs(view, volume, seen);
  if (riskMs !== undefined) {
    return `${unit} waits because ${cause}, which is unlikely: the copy is complete unless its disk failed in the last ${formatTimeSpan(riskMs)} before the outage; ${remedy}`;
  }

  const copy = lastResort(name, volume, seen);
  const isBehind = copy !== primary && (phase !== "mirrored" || copy !== volume.secondary);
  const since =
    isBehind && copy?.staleSince
      ? `, which lacks the writes since ${new Date(copy.staleSince).toISOString()}`
      : "";

  const caveat = volume.contents === "moving" ? ", which may lack the data that were being moved" : since;
  const alternative = copy
    ? `the best reachable copy is on machine ${copy.machine}${caveat}`
    : "no intact copy is reachable, which leaves the latest backup";
  return `${unit} waits because ${cause}, and ${alternative}; ${remedy}`;
}

function whyDegraded(view: View, volume: SyncVolume, seen: Observations): string {
  const { unit, primary, secondary, bytes, number, isEncrypted } = volume;
  const hasSpare =
    chooseMachine(view, unit, bytes, seen, [primary.machine, secondary?.machine]) !== undefined;

  const [lack] = [...view.state.machines.keys()].flatMap(
    (id) => (statusOf(view, unit, id) === "up" && describeMissing(id, seen.surveyOf(id)?.missing)) || [],
  );

  const noSpare = lack
    ? `no other machine can take a copy; ${lack}`
    : "no other machine has the packages and the room for a copy";
  if (!secondary) return hasSpare ? "a second copy is about to be added" : noSpare;
  if (isRebooting(view.state, secondary.machine)) return `machine ${secondary.machine} is rebooting`;

  const outlook = hasSpare ? `it is replaced after ${formatTimeSpan(replacementDelayMs(volume))}` : noSpare;
  if (["away", "gone"].includes(statusOf(view, unit, secondary.machine))) {
    return `machine ${secondary.machine} is unreachable; ${outlook}`;
  }

  const failed = [primary, secondary].find(({ machine }) => seen.reportOf(machine)?.disk === "failed");
  if (failed) return `the disk of machine ${failed.machine} has failed`;

  const inside = isEncrypted ? `, and all traffic on their interface flsync${number}` : "";
  const port = `${isEncrypted ? "UDP" : "TCP"} port ${FIRST_PORT + number}`;
  return `machine ${primary.machine} is not connected to machine ${secondary.machine}; if this persists, allow ${port} between them${inside}`;
}

/** What may keep a machine from holding a copy, now or after its next boot. One without drbd-utils is not meant to hold any. */
export function machineWarnings(view: View, machine: string): string[] {
  const { missing = [], warnings = [] } = view.volumeSurveyOf?.(machine) ?? {};
  const hasTools = !missing.some(({ remedy }) => remedy.includes("drbd-utils"));

  const isConcerned = (volume: SyncVolume): boolean =>
    orderFor(volume, machine) !== undefined ||
    (hasTools && volume.access !== "down" && statusOf(view, volume.unit, machine) === "up");

  if (![...view.state.syncVolumes.values()].some(isConcerned)) return [];

  return [
    describeMissing(machine, missing) ?? [],
    warnings.map((text) => `machine ${machine}: ${text}`),
  ].flat();
}

export function describeVolume(
  view: View,
  name: string,
  volume: SyncVolume,
  seen: Observations,
): VolumeStatus {
  const { phase, primary, secondary, bytes, isFull } = volume;
  const own = seen.reportOf(primary.machine);

  const deleted = [primary, secondary ?? []]
    .flat()
    .flatMap((copy) => (isDeleted(seen, name, copy) ? copy.machine : []));

  const isGood = ({ machine }: Copy): boolean =>
    !isLost(view, machine) &&
    !deleted.includes(machine) &&
    (seen.reportOf(machine)?.disk ?? "current") === "current";

  const current = (phase === "mirrored" && secondary ? [primary, secondary] : [primary]).filter(isGood);
  const copies = current.length;
  const waiting = whyWaiting(view, name, volume, seen);
  const isUsable = waiting === undefined && phase !== "creating";
  const holders = [primary, secondary ?? []]
    .flat()
    .map((copy) => ({ machine: copy.machine, isCurrent: isUsable && current.includes(copy) }));

  const [problem = null] = [primary, secondary ?? []].flat().flatMap(({ machine }) => {
    const text = seen.reportOf(machine)?.problem;
    if (text === undefined) return [];
    return describeMissing(machine, seen.surveyOf(machine)?.missing) ?? `machine ${machine}: ${text}`;
  });

  const usedBytes = own?.usedBytes ? own.bytes - own.availableBytes : null;
  const status = { copies, holders, bytes, usedBytes, isFull, progress: null, problem };
  if (waiting !== undefined) return { ...status, state: "waiting", copies: 0, problem: waiting };
  if (phase === "creating") return { ...status, state: "creating", copies: 0 };
  if (copies === 2) return { ...status, state: "mirrored" };
  if (deleted.length > 0) {
    return {
      ...status,
      state: "degraded",
      hasDeletedCopy: true,
      problem: `the files of the copy on machine ${deleted[0]} were deleted, and last only while they are open: drain this machine, wait for two good copies, and reboot it`,
    };
  }

  if (own && own.disk !== "failed" && (own.peerDisk === "partial" || own.peerDisk === "current")) {
    return {
      ...status,
      state: "rebuilding",
      progress: Math.max(0, Math.floor(100 * (1 - own.unsyncedBytes / bytes))),
    };
  }

  return { ...status, state: "degraded", problem: problem ?? whyDegraded(view, volume, seen) };
}
