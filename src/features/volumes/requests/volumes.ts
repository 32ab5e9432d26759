import type { Command } from "../../../core/cluster/command.ts";
import {
  expectSilence,
  proposeRequest,
  type RequestContext,
} from "../../../core/leader/requests/requests.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { mountOfVolume } from "../decisions/storage.ts";
import { attachUnitName, volumePath } from "../options/volume.ts";
import { machineNamed } from "../state/copies.ts";
import { volumeOf } from "../state/volumes.ts";

/** Refuses a mount of another volume than its own. @throws FlotillaError `volume-what` */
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
  if (!state.volumes.has(volume) && !state.units.has(attachUnitName(volume)))
    throw new FlotillaError("volume-not-found", `no such volume: ${volume}`, {
      hint: "run flotillactl list-volumes to see the volumes that have a driver",
    });
  const { problem } = volumeOf(state, volume);
  if (problem?.owner !== owner)
    throw new FlotillaError(
      "volume-not-held",
      `no unit is waiting for ${owner} to release volume ${volume}`,
      {
        hint: "run flotillactl list-volumes to see the volume's owner",
      },
    );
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
    for (const unit of [attachUnitName(volume), ...waiting])
      for (const { id } of view.state.machines.values()) controllers.get(id)?.hurry(unit);
  });
}
