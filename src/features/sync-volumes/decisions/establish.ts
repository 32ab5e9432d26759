// A service may need a volume of which the cluster has no record, or only one that was restored from a snapshot. The
// machines may still have copies, each with its own record. This file looks at those, and produces the record to
// continue from.

import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { View } from "../../../core/schedule/view.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { homeOf, type SyncVolume } from "../state.ts";
import { declaredBytes, declaredVolume, roomOf } from "./hooks.ts";
import { describeMissing, findCopy, type Observations, type VolumeSurvey } from "./observations.ts";
import { VOLUMES_MAX } from "./ports.ts";
import { roundSize } from "./size.ts";
import { newCopy } from "./transitions.ts";
import { chooseMachine, statusOf } from "./volume.ts";

export function mustEstablish(view: View, name: string, unit: string): boolean {
  const volume = view.state.syncVolumes.get(name);
  const home = homeOf(view.state, unit);
  if (volume?.isUnconfirmed) return true;
  if (home === null || declaredVolume(view, unit) !== name) return false;

  return (
    !volume ||
    volume.contents === "outside" ||
    (volume.phase === "creating" && volume.primary.machine !== home)
  );
}

/** Needs a fresh survey of every reachable machine. @throws FlotillaError `volume-unavailable` */
export function establish(
  { view, wallMs }: Situation,
  name: string,
  unit: string,
  seen: Observations,
): SyncVolume {
  const { machines, syncVolumes, newestData } = view.state;
  const known = syncVolumes.get(name);
  const stored = [...machines.keys()].flatMap((id) => seen.surveyOf(id)?.copies ?? []);
  const records = [...stored.map((copy) => (copy.name === name ? copy.record : undefined)), known];
  const [latest] = records.flatMap((record) => record ?? []).sort((a, b) => b.epoch - a.epoch);

  // A machine refuses an order whose epoch is below the one that it has stored. One that is unreachable now may return with
  // a destroyed volume of this name, whose epoch nobody here knows. Epochs rise by one for each change of a volume, far more
  // slowly than the clock in milliseconds, so the clock gives a higher one.
  //
  // If the clock is behind, the latest known epoch serves instead. It rises by 2, because the copies of a new volume take
  // their IDs from `epoch - 1` and `epoch`, and a copy of the former volume may have the ID `latest.epoch`.
  const epoch = Math.max(Math.floor(wallMs), (latest?.epoch ?? 0) + 2);
  const number = freeNumber(view, name, latest?.number);

  // If the cluster knows the dataset but not the volume, the data are elsewhere, and any copies are from an earlier time.
  const isFound = !newestData.has(unit) && latest?.phase !== "creating" && latest?.contents !== "outside";
  if (latest && (known?.isUnconfirmed || isFound)) {
    const isUnconfirmed = !isLatest(view, name, latest, seen);
    return { ...latest, unit, number, isUnconfirmed, epoch: isUnconfirmed ? latest.epoch : epoch };
  }

  const home = homeOf(view.state, unit) ?? "";
  const bytes = roundSize(declaredBytes(view, unit));
  const obstacle = whyUnable(home, seen.surveyOf(home), bytes);
  if (obstacle !== undefined) throw new FlotillaError("volume-unavailable", obstacle);

  const peer = chooseMachine(view, unit, bytes, seen, [home]);
  return {
    unit,
    epoch,
    number,
    bytes,
    phase: "creating",
    primary: newCopy(home, epoch - 1),
    secondary: peer === undefined ? null : newCopy(peer, epoch),
    retired: known?.phase === "creating" ? [known.primary, known.secondary ?? []].flat() : [],
    access: "mounted",
    contents: "moving",
    isFaulty: false,
    isUnconfirmed: false,
    isFull: false,
    isEncrypted: true,
    secret: "",
  };
}

/** A machine stores each record before it acts on it. So there is no later one if every possible primary has shown its own. */
function isLatest(view: View, name: string, record: SyncVolume, seen: Observations): boolean {
  const { unit, phase, primary, secondary, contents } = record;

  const isHeard = (id: string): boolean =>
    seen.surveyOf(id) !== undefined || statusOf(view, unit, id) === "gone";

  const possible =
    secondary && (phase === "joining" || phase === "mirrored") ? [primary, secondary] : [primary];

  const isEmpty = phase === "creating" || contents === "outside";
  return (
    [...view.state.machines.keys()].every(isHeard) &&
    (isEmpty || possible.every((copy) => findCopy(seen, name, copy)?.record))
  );
}

function freeNumber({ state }: View, name: string, preferred = 0): number {
  const taken = [...state.syncVolumes].flatMap(([other, { number }]) => (other === name ? [] : number));
  const free = [preferred, ...Array(VOLUMES_MAX).keys()].find((number) => !taken.includes(number));
  if (free !== undefined) return free;

  throw new FlotillaError("volume-unavailable", `the cluster already has ${VOLUMES_MAX} synchronous volumes`);
}

/** Why a machine cannot take a copy of this size. */
export function whyUnable(
  machine: string,
  survey: VolumeSurvey | undefined,
  bytes: number,
): string | undefined {
  if (!survey) return `machine ${machine} does not respond`;
  if (survey.missing.length > 0) return describeMissing(machine, survey.missing);
  if (roomOf(survey) >= bytes) return undefined;

  return `machine ${machine} has room for ${formatSize(Math.max(0, roomOf(survey)))} in /var/lib, and the volume needs ${formatSize(bytes)}`;
}
