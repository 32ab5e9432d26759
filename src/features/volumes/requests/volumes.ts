import type { Order } from "../../../core/cluster/command.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { attachUnitName, volumePath } from "../options/volume.ts";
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
 * The order to free a volume from an owner without a proof.
 * @throws FlotillaError `volume-not-found`, `volume-not-held`
 */
export function releaseCommand({ state }: View, volume: string, owner: string, operator: string): Order {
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
