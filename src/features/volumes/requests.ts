// Checks the mount units of volumes when they are submitted, so that no two claim the same device. It also serves a
// user's request to take a volume from a machine that cannot be reached.

import { expectSilence } from "../../core/absence/members.ts";
import type { Command } from "../../core/cluster/command.ts";
import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import { proposeRequest, type RequestContext } from "../../core/leader/requests/requests.ts";
import { notSeparately } from "../../core/leader/requests/submit.ts";
import { closureOf } from "../../core/schedule/catalog.ts";
import type { View } from "../../core/schedule/view.ts";
import { isDevice } from "../../core/unit/mount.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { mountOfVolume } from "./decisions.ts";
import { attachUnitName, volumeOfUnit, volumePath } from "./options.ts";
import { attachUnitFor } from "./scripts/attach-unit.ts";
import { volumeOf } from "./state/ownership.ts";
import { machineNamed } from "./state/replicas.ts";

/** Refuses a What= that names the device of another volume. @throws FlotillaError `volume-what` */
export function checkVolume({ name, isTemplate, mount, volume }: Unit): void {
  const what = mount?.what ?? "";
  const own = volume?.driver && volumePath(volume.driver.volume);
  if (isTemplate || own === undefined || !what.startsWith(volumePath("")) || what === own) return;

  throw new FlotillaError("volume-what", `What=${what} does not match Volume=${volume?.driver?.volume}`, {
    at: name,
    hint: `set What=${own}`,
  });
}

/**
 * The command to free a volume from an owner without a proof.
 * @throws FlotillaError `volume-not-found`, `volume-not-held`
 */
export function releaseCommand({ state }: View, volume: string, owner: string, operator: string): Command {
  if (!state.volumes.has(volume) && !state.units.has(attachUnitName(volume))) {
    throw new FlotillaError("volume-not-found", `no such volume: ${volume}`, {
      hint: "run flotillactl list-volumes to see the volumes that have a driver",
    });
  }

  const { problem } = volumeOf(state, volume);
  if (problem?.owner !== owner) {
    throw new FlotillaError(
      "volume-not-held",
      `no unit is waiting for ${owner} to release volume ${volume}`,
      {
        hint: "run flotillactl list-volumes to see the volume's owner",
      },
    );
  }

  return { kind: "release-volume", volume, owner, operator };
}

/** Frees a volume from an owner without a proof. Refused while any member reaches the owner. */
export function releaseVolume(
  { leader }: RequestContext,
  volume: string,
  owner: string,
  operator: string,
  key: string,
): Promise<void> {
  const { view, controllers } = leader;
  return leader.inTurn(async () => {
    const command = releaseCommand(view, volume, owner, operator);
    await expectSilence(leader, machineNamed(view.state, owner) ?? owner);

    await proposeRequest(leader, command, key);
    const waiting = closureOf(mountOfVolume(view, volume) ?? "", view.catalog.requirers);
    for (const unit of [attachUnitName(volume), ...waiting]) {
      for (const { id } of view.state.machines.values()) controllers.get(id)?.hurry(unit);
    }
  });
}

function refuseGlobalDevice(unit: Unit): void {
  const isIntended = unit.volume?.isStated || unit.flotilla.exclusive === false;
  if (unit.fleet.isGlobal && unit.mount && isDevice(unit.mount.what) && !isIntended) {
    throw new FlotillaError(
      "global-device",
      `${unit.name} would mount the block device ${unit.mount.what} on every machine at once`,
      {
        at: unit.name,
        hint: "remove Global=true, or set Access=shared in [X-Flotilla] for a cluster file system",
      },
    );
  }
}

const volumeTaken = (at: string, part: string, rival: string): FlotillaError =>
  new FlotillaError("volume-taken", `volume ${volumeOfUnit(part)} is already mounted by ${rival}`, {
    at,
    hint: "only one mount unit can use a volume; other units can depend on it with RequiresMountsFor=",
  });

export const hooks: RequestHooks = {
  checkUnit: refuseGlobalDevice,
  checkSubmission: { parsed: ({ units }) => units.forEach(checkVolume) },
  partsFor: (unit) => [attachUnitFor(unit) ?? []].flat(),
  checkClaim: (_, unit, part, rival) => {
    if (rival !== undefined && volumeOfUnit(part) !== undefined) throw volumeTaken(unit, part, rival);
  },
  checkSeparate: (part, owner) => {
    if (owner !== undefined && volumeOfUnit(part) !== undefined) {
      throw notSeparately("volume-part", part, "attaches the volume", owner);
    }
  },
  refresh: ({ storages }, unit) => storages.renew(unit),
};
