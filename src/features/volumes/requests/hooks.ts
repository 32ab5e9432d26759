import type { RequestHooks } from "../../../core/leader/requests/hooks.ts";
import { notSeparately } from "../../../core/leader/requests/parts.ts";
import { isDevice } from "../../../core/unit/mount.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { volumeOfUnit } from "../options/volume.ts";
import { attachUnitFor } from "../scripts/attach-unit.ts";
import { checkVolume } from "./volumes.ts";

export const hooks: RequestHooks = {
  checkUnit: refuseGlobalDevice,
  checkSubmission: { parsed: ({ units }) => units.forEach(checkVolume) },
  partsFor: (unit) => [attachUnitFor(unit) ?? []].flat(),
  checkClaim: (_, unit, part, rival) => {
    if (rival !== undefined && volumeOfUnit(part) !== undefined) throw volumeTaken(unit, part, rival);
  },
  checkSeparate: (part, owner) => {
    if (owner !== undefined && volumeOfUnit(part) !== undefined)
      throw notSeparately("volume-part", part, "attaches the volume", owner);
  },
  refresh: ({ storages }, unit) => storages.renew(unit),
};

function refuseGlobalDevice(unit: Unit): void {
  const isMeant = unit.volume?.isStated || unit.flotilla.exclusive === false;
  if (unit.fleet.isGlobal && unit.mount && isDevice(unit.mount.what) && !isMeant)
    throw new FlotillaError(
      "global-device",
      `${unit.name} would mount the block device ${unit.mount.what} on every machine at once`,
      {
        at: unit.name,
        hint: "remove Global=true, or set Access=shared in [X-Flotilla] for a cluster file system",
      },
    );
}

const volumeTaken = (at: string, part: string, rival: string): FlotillaError =>
  new FlotillaError("volume-taken", `volume ${volumeOfUnit(part)} is already mounted by ${rival}`, {
    at,
    hint: "only one mount unit can use a volume; other units can depend on it with RequiresMountsFor=",
  });
