import type { FleetOptions } from "../../../core/unit/fleet.ts";
import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { FlotillaOption } from "../../../core/unit/option.ts";
import type { ParseContext } from "../../../core/unit/parse-context.ts";
import { FlotillaError } from "../../../util/error.ts";
import { attachUnitName, readVolume, type Volume, volumeOfUnit } from "./volume.ts";

declare module "../../../core/unit/unit.ts" {
  interface Unit {
    /** Of a mount: the storage behind it. */
    readonly volume: Volume | undefined;
  }
}

/** `readVolume` reads them. */
const options: readonly FlotillaOption[] = [
  {
    name: "Access",
    rank: 30,
    value: "shared|exclusive|local",
    meaning:
      "For mount units: how the storage may be used. shared: many machines may mount it at once, as with " +
      "NFS or Gluster. This implies Global=yes: the mount is loaded on every machine and started where a " +
      "unit requires it. exclusive: only one machine may mount it, and another machine mounts it only " +
      "after a proof that it is unmounted. local: the data stays on the machine where the mount was first " +
      "placed. The mount and its group are not bound to the lease and wait for that machine instead of " +
      "failing over. Default: shared with Global=; otherwise exclusive, but other mount units may then " +
      "use the same source unless it is a block device.",
  },
  {
    name: "Driver",
    value: "NAME",
    meaning:
      "For mount units: the program that attaches the volume to a machine before mounting, detaches it " +
      "after unmounting, and reports the state of its replicas. The built-in drivers are loop, ebs, drbd " +
      "and gluster. Any other name refers to /etc/flotilla/drivers/NAME on the machine, or to a File= of " +
      "the mount. Requires Volume=; the device appears as /run/flotilla-volumes/VOLUME. Implies and " +
      "requires Access=exclusive. If What= is not a path (SERVER:/VOLUME), the driver attaches nothing " +
      "and only reports replicas; Access=shared is then allowed too.",
  },
  {
    name: "Volume",
    value: "ID",
    meaning:
      "The ID by which the driver identifies the volume. Only one mount unit in the cluster can use a volume.",
  },
  {
    name: "DriverTimeout",
    value: "SECONDS",
    meaning:
      "The timeout for attaching or detaching the volume. When it expires, the driver is killed and the step fails. Default: 60.",
  },
];

export const hooks: OptionHooks = {
  options,
  readUnit(ctx, { mount, fleet }) {
    const volume = readVolume(ctx, mount, fleet);
    return {
      volume,
      ...(volume?.access === "shared" && { fleet: asGlobal(ctx, fleet) }),
      // A volume that a driver attaches has its own proof that it was detached.
      ...(volumeOfUnit(ctx.name.name) !== undefined && { setup: undefined }),
    };
  },
  partsOf: ({ volume }) => (volume?.driver ? [attachUnitName(volume.driver.volume)] : []),
  isPart: (name) => volumeOfUnit(name) !== undefined,
};

/** A shared mount is on every machine, so no option may choose one. */
function asGlobal(ctx: ParseContext, fleet: FleetOptions): FleetOptions {
  const { machineId, machineOf, replaces } = fleet;
  if (machineId === undefined && machineOf.length + replaces.length === 0)
    return { ...fleet, isGlobal: true };
  throw new FlotillaError(
    "volume-access-invalid",
    "Access=shared cannot be used with MachineID=, MachineOf= or Replaces=",
    {
      at: ctx.file.source,
      hint: "use MachineMetadata= and Conflicts= to select the machines that mount it",
    },
  );
}
