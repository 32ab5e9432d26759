// Connects synchronous volumes with the leader's other work. Above all, it makes a planned move wait until its target
// has a complete copy of the volume.

import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { AllowedLoss, Preparation } from "../../../core/leader/planned-moves.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { whyUnable } from "../decisions/establish.ts";
import { declaredVolume, type Use, useOf, usesInGroup } from "../decisions/hooks.ts";
import { currentReport, replaceSecondary, usableMachines } from "../decisions/transitions.ts";
import { factsOf } from "../decisions/volume.ts";
import { awaitedVolume, followVolumes, type SyncVolumes } from "./volumes.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly syncVolumes: SyncVolumes;
  }
}

function isMountedOn({ view, syncVolumes }: Leader, { unit, name, volume }: Use, machine: string): boolean {
  if (volume?.primary.machine !== machine || volume.unit !== unit || volume.access !== "mounted") {
    return false;
  }

  // Data must not leave the volume while the service could still fail over to its other copy.
  if (volume.phase === "forced" || (volume.contents === "inside" && !declaredVolume(view, unit))) {
    return false;
  }

  return currentReport(volume, volume.primary, syncVolumes.observe(name))?.mount === "yes";
}

/** A move is refused when the copy on its target has made no progress for this long. */
const STALLED_MS_MAX = 60_000;

/** Waits until the target of a move has a good copy. A third machine first takes the place of the secondary. */
async function copyTo(
  leader: Leader,
  unit: string,
  to: string,
  allowed: AllowedLoss,
  { clock, signal, report }: Preparation,
): Promise<void> {
  const { view, syncVolumes } = leader;

  const refusal = (reason: string): FlotillaError =>
    new FlotillaError("move-refused", `${reason}; nothing was stopped`, {
      hint: `see flotillactl data list ${unit}`,
    });

  for (const beganMs = clock.now(); ; await sleep(clock, 500)) {
    signal.throwIfAborted();
    const { name = "", volume } = useOf(view, unit) ?? {};
    if (volume ? usableMachines(volume).includes(to) : !view.state.newestData.has(unit)) return;
    if (volume?.contents !== "inside") {
      throw refusal(`${unit} must first start where it is, which moves its data`);
    }

    const seen = syncVolumes.observe(name);
    const { progress, problem } = syncVolumes.statusOf(unit) ?? {};

    // A failed service is no reason to give up a good copy.
    if (allowed === "failover" || Math.min(seen.stalledMs, clock.now() - beganMs) > STALLED_MS_MAX) {
      throw refusal(
        `machine ${to} has no good copy of the volume of ${unit}${problem ? `: ${problem}` : ""}`,
      );
    }

    report(`copying the volume of ${unit} while it runs: ${progress ?? 0} %`);
    if (volume.secondary?.machine === to) continue;

    await syncVolumes.surveyAll();
    const obstacle = whyUnable(to, seen.surveyOf(to), volume.bytes);
    if (obstacle !== undefined) throw refusal(obstacle);

    const transition = replaceSecondary(volume, factsOf(leader.situation(), volume, seen), to);
    if (transition && !signal.aborted) await syncVolumes.change(name, volume, transition);
  }
}

export const hooks: ControllerHooks = {
  controllers: [{ name: "syncVolumes", watches: ["units", "machines"], create: followVolumes }],
  awaitedDelivery: (leader, step, unit, machine) =>
    step === "start" && usesInGroup(leader.view, unit).some((use) => !isMountedOn(leader, use, machine))
      ? awaitedVolume
      : undefined,
  prepareMove: async (leader, { to, units: [member = ""] }, allowed, preparation) => {
    for (const { unit } of usesInGroup(leader.view, member)) {
      await copyTo(leader, unit, to, allowed, preparation);
    }

    return {};
  },
};
