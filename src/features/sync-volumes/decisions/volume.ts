// A state machine decides which copy of a volume is the primary, and it knows nothing of the cluster. `decideVolume`
// gives it the facts that it needs, and decides what it leaves open: the machines of the copies, the size and the
// contents.

import { isObeying } from "../../../core/cluster/machines.ts";
import { isRebooting } from "../../../core/cluster/placements.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { refusals } from "../../../core/schedule/constraint.ts";
import { unmatchedMetadata } from "../../../core/schedule/fleet-rules.ts";
import { rank } from "../../../core/schedule/schedule.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted, movingTo } from "../../../core/schedule/wanted.ts";
import { homeOf, type SyncVolume } from "../state.ts";
import { canStoreCopy, declaredBytes, declaredVolume, usesInGroup } from "./hooks.ts";
import { findCopy, type Observations } from "./observations.ts";
import { TUNNEL_PREFIX } from "./ports.ts";
import { dropRestoredCopy } from "./restored-copy.ts";
import { changeSize } from "./size.ts";
import { recordDiskError } from "./survivor.ts";
import {
  currentReport,
  deletableCopies,
  type Facts,
  nextTransition,
  replaceSecondary,
  type Transition,
} from "./transitions.ts";

export function decideVolume(
  now: Situation,
  name: string,
  volume: SyncVolume,
  seen: Observations,
): Transition | undefined {
  const facts = factsOf(now, volume, seen);
  const transition =
    recordDiskError(volume, seen) ??
    dropRestoredCopy(volume, seen) ??
    changeContents(now, volume) ??
    nextTransition(volume, facts);
  if (transition || volume.access !== "mounted") return transition;

  const deleted = deletableCopies(volume).filter(
    (copy) =>
      !now.view.state.machines.has(copy.machine) ||
      (seen.surveyOf(copy.machine) && !findCopy(seen, name, copy)),
  );
  if (deleted.length > 0) return { retired: volume.retired.filter((copy) => !deleted.includes(copy)) };

  const needed = neededSecondary(now.view, volume, facts, seen);
  if (needed !== undefined) return replaceSecondary(volume, facts, needed);

  const isEncrypted = needsEncryption(volume, seen);
  if (isEncrypted !== volume.isEncrypted) return { isEncrypted };

  if (isOldTunnelDown(volume, seen)) return { tunnelPrefix: TUNNEL_PREFIX };

  return changeSize(name, volume, declaredBytes(now.view, volume.unit), seen, (bytes) => {
    const machine = largerSecondary(now.view, volume, bytes, seen);
    return machine === undefined ? undefined : replaceSecondary(volume, facts, machine);
  });
}

const TUNNEL_DOWN_MS = 30_000;

/** New addresses break the connection, so a volume that lacks `tunnelPrefix` keeps its link-local ones while it works. */
function isOldTunnelDown(volume: SyncVolume, seen: Observations): boolean {
  const { phase, isEncrypted, tunnelPrefix, primary, secondary } = volume;
  if (phase !== "alone" || !isEncrypted || tunnelPrefix || seen.stalledMs < TUNNEL_DOWN_MS) return false;

  return [primary, secondary]
    .map((copy) => currentReport(volume, copy, seen))
    .every((report) => report && !report.peerDisk);
}

/** A move may still be reverted, and a machine in maintenance is expected back. */
const keepsCopies = (view: View, unit: string): boolean =>
  Boolean(
    view.state.maintenance || view.preparing.has(unit) || view.arriving.has(unit) || movingTo(view, unit),
  );

/** The machine that must replace a good secondary, because the service could otherwise not start or not fail over. */
function neededSecondary(
  view: View,
  volume: SyncVolume,
  facts: Facts,
  seen: Observations,
): string | undefined {
  const { unit, phase, contents, primary, secondary, bytes } = volume;
  if (phase !== "mirrored" || contents !== "inside" || !secondary) return undefined;
  if (!isWanted(view, unit) || keepsCopies(view, unit)) return undefined;

  // An unverified revision may be rolled back, together with its constraints.
  if (view.catalog.group(unit).some((one) => view.state.units.get(one)?.trial)) return undefined;

  // A group runs only where all of its volumes are, so the others follow the first.
  const first = usesInGroup(view, unit).sort((a, b) => (a.name < b.name ? -1 : 1))[0]?.volume;
  if (first && first.unit !== unit) {
    const pair = [first.primary.machine, first.secondary?.machine ?? ""];
    if (first.phase !== "mirrored" || pair.includes(secondary.machine)) return undefined;

    return pair.find(
      (id) => id !== primary.machine && facts.statusOf(id) === "up" && canStoreCopy(seen.surveyOf(id), bytes),
    );
  }

  const canRunOn = (id: string | undefined): boolean => {
    const machine = view.state.machines.get(id ?? "");
    return machine !== undefined && accepts(view, unit, machine);
  };

  if (facts.home !== null || facts.canFailOver || canRunOn(primary.machine)) return undefined;
  const spare = facts.spare();
  return canRunOn(spare) ? spare : undefined;
}

export function factsOf({ view, wallMs }: Situation, volume: SyncVolume, seen: Observations): Facts {
  const { unit, primary, secondary, contents, bytes } = volume;
  const { state } = view;
  const home = homeOf(state, unit);
  const successor = state.machines.get(secondary?.machine ?? "");

  return {
    ...seen,
    wallMs,
    home,
    isNeeded: contents !== "outside" && (home !== null || state.units.has(unit)),
    canFailOver: successor !== undefined && accepts(view, unit, successor),
    statusOf: (machine) => statusOf(view, unit, machine),
    isRebooting: (machine) => isRebooting(state, machine),
    spare: () =>
      keepsCopies(view, unit)
        ? undefined
        : chooseMachine(view, unit, bytes, seen, [primary.machine, secondary?.machine]),
  };
}

export function statusOf({ state, catalog }: View, unit: string, id: string): ReturnType<Facts["statusOf"]> {
  const machine = state.machines.get(id);
  if (!machine) return "gone";
  if (!isObeying(machine)) {
    return machine.suspected?.isDead || machine.isRemoving || machine.isDrained ? "gone" : "away";
  }

  const isExcluded = catalog
    .group(unit)
    .some((one) => unmatchedMetadata(catalog.get(one)?.fleet.metadata ?? [], machine.metadata) !== undefined);
  return machine.isDrained || machine.isRemoving || isExcluded ? "leaving" : "up";
}

function accepts(view: View, unit: string, machine: MachineRecord): boolean {
  const wanted = view.catalog.group(unit).filter((one) => isWanted(view, one));
  return refusals(view, wanted, machine).length === 0;
}

/** The best machine for a new copy. One that cannot run the service now still protects the data. */
export function chooseMachine(
  view: View,
  unit: string,
  bytes: number,
  { surveyOf }: Observations,
  taken: readonly (string | undefined)[],
): string | undefined {
  const able = rank(view, view.catalog.group(unit)).inOrder.filter(
    ({ id, status }) =>
      !taken.includes(id) &&
      status === "up" &&
      statusOf(view, unit, id) === "up" &&
      canStoreCopy(surveyOf(id), bytes),
  );

  return (able.find((machine) => accepts(view, unit, machine)) ?? able[0])?.id;
}

export function needsEncryption(
  { primary, secondary, isEncrypted }: SyncVolume,
  { surveyOf }: Observations,
): boolean {
  const surveys = [primary, secondary ?? primary].map(({ machine }) => surveyOf(machine));
  if (surveys.some((survey) => survey?.isPrivate === false)) return true;
  return surveys.includes(undefined) && isEncrypted;
}

/** The restore unit moves the data before the service starts, so a running service shows that they have arrived. */
function changeContents(
  { view, machines }: Situation,
  { unit, contents, phase }: SyncVolume,
): Transition | undefined {
  const goal = declaredVolume(view, unit) === undefined ? "outside" : "inside";
  if (!view.state.units.has(unit) || contents === goal || contents === "outside") return undefined;
  if (contents === "inside") return { contents: "moving" };
  if (phase === "creating") return goal === "outside" ? { contents: goal } : undefined;

  const placement = view.state.placements.get(unit);
  const { active, started } = machines.get(placement?.machine ?? "")?.units?.of(unit) ?? {};
  return active === "active" && started === placement?.generation ? { contents: goal } : undefined;
}

/** A machine that can take over the second copy, so that the volume can grow to this size. */
export function largerSecondary(
  view: View,
  { unit, primary, secondary }: SyncVolume,
  bytes: number,
  seen: Observations,
): string | undefined {
  // A group could not fail over if one of its volumes went elsewhere.
  if (keepsCopies(view, unit) || usesInGroup(view, unit).length > 1) return undefined;

  const id = chooseMachine(view, unit, bytes, seen, [primary.machine, secondary?.machine]);
  const machine = view.state.machines.get(id ?? "");
  return machine && accepts(view, unit, machine) ? id : undefined;
}
