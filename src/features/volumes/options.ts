// A mount unit says with Access=, Driver= and Volume= which machines may mount its storage, and what attaches it. This
// file parses these options into the unit's `volume`. It also names the resources that a mount occupies, so that two
// units never mount one device.

import type { FleetOptions } from "../../core/unit/fleet.ts";
import type { OptionHooks } from "../../core/unit/hooks.ts";
import { isDevice, type Mount } from "../../core/unit/mount.ts";
import type { FlotillaOption } from "../../core/unit/option.ts";
import { type Item, lastOf, type ParseContext, placeOf } from "../../core/unit/parse-context.ts";
import { parseSize } from "../../core/unit/values.ts";
import { FlotillaError } from "../../util/error.ts";

/** Which machines may mount the storage: many at once, one at a time, or only the one that has the data. */
type Access = "shared" | "exclusive" | "local";

/** The program for a volume: it attaches the volume to a machine, or reports on its copies, or both. */
export interface Driver {
  readonly name: string;
  /** The volume, as the driver knows it. */
  readonly volume: string;
  /** The time limit for attaching, and for detaching, in seconds. */
  readonly limitS: number;
}

/** The storage behind a mount unit. */
interface Volume {
  readonly access: Access;
  /** Whether Access= or Driver= sets the access mode. Otherwise it is the default. */
  readonly isStated: boolean;
  /** The resources that no other unit may hold at the same time. */
  readonly resources: readonly string[];
  /** The driver that attaches it. */
  readonly driver: Driver | undefined;
  /** The driver that reports the replicas, even if it attaches nothing. */
  readonly copies: Driver | undefined;
  /** The size with which the driver creates it. */
  readonly sizeBytes?: number;
}

/** The device of an attached volume on its machine. */
export const volumeDirectory = "/run/flotilla-volumes";
export const volumePath = (volume: string): string => `${volumeDirectory}/${volume}`;

/** The unit that attaches the volume. It is active while the volume is attached. */
export const attachUnitName = (volume: string): string => `flotilla-attach@${volume}.service`;

export const volumeOfUnit = (unit: string): string | undefined =>
  /^flotilla-attach@(.+)\.service$/.exec(unit)?.[1];

const section = "X-Flotilla";
const accesses: readonly Access[] = ["shared", "exclusive", "local"];
const LIMIT_S_DEFAULT = 60;

/** In seconds. Attaching rarely takes longer than a minute, so more than an hour is a mistake. */
const LIMIT_S_MAX = 3600;

/** A smaller size probably lacks its suffix. */
const SIZE_BYTES_MIN = 16 * 1024 * 1024;

/**
 * Reads Access=, Driver= and Volume= of a mount unit. By default global mounts are shared and others exclusive; an exclusive
 * one holds what it mounts if that is a device.
 * @throws FlotillaError `volume-access-invalid`, `volume-driver-invalid`
 */
function readVolume(
  ctx: ParseContext,
  mount: Mount | undefined,
  { isGlobal }: { readonly isGlobal: boolean },
): Volume | undefined {
  const stated = lastOf(ctx, section, "Access");
  const named = readDriver(ctx);
  const driver = mount && isServed(mount.what) ? undefined : named;
  const size = readSize(ctx, mount, driver);
  const first = stated ?? lastOf(ctx, section, "Driver");

  const refuse = (message: string, hint: string) =>
    new FlotillaError("volume-access-invalid", message, { at: placeOf(ctx, first?.line ?? 0), hint });

  if (mount === undefined) {
    if (first === undefined) return undefined;

    const option = stated ? "Access=" : "Driver=";
    throw refuse(
      `${option} is valid only in mount units, not in ${ctx.name.name}`,
      "set it in the mount unit",
    );
  }

  const access = accesses.find((word) => word === stated?.text) ?? (driver ? "exclusive" : undefined);
  if (stated !== undefined && !accesses.some((word) => word === stated.text)) {
    throw refuse(
      `invalid value: Access=${stated.text}`,
      "use Access=shared, Access=exclusive or Access=local",
    );
  }

  if (isGlobal && access !== undefined && access !== "shared") {
    throw refuse(
      `${stated ? `Access=${access}` : "Driver="} cannot be used with Global=`,
      "a global mount is available on every machine; remove one of the options",
    );
  }

  if (driver && access !== "exclusive") {
    throw refuse(
      `Driver= cannot be used with Access=${access}`,
      "a driver attaches the volume to one machine; remove Access=",
    );
  }

  if (named && access === "local") {
    throw refuse("Driver= cannot be used with Access=local", "local storage does not use a driver");
  }

  return {
    access: access ?? (isGlobal ? "shared" : "exclusive"),
    isStated: access !== undefined,
    resources: driver ? [`volume ${driver.volume}`] : resourcesOf(mount, access, isGlobal),
    driver,
    copies: named,
    ...size,
  };
}

/** Storage other than a device is exclusive only on request, because one server exports to many machines. */
function resourcesOf(mount: Mount, stated: Access | undefined, isGlobal: boolean): string[] {
  const isExclusive = stated === undefined ? !isGlobal && isDevice(mount.what) : stated === "exclusive";
  return isExclusive ? [`device ${mount.what}`] : [];
}

function readDriver(ctx: ParseContext): Driver | undefined {
  const [driver, volume, limit] = ["Driver", "Volume", "DriverTimeout"].map((key) =>
    lastOf(ctx, section, key),
  );

  const given = driver ?? volume ?? limit;
  if (given === undefined) return undefined;

  const refuse = ({ line }: Item, message: string, hint: string) =>
    new FlotillaError("volume-driver-invalid", message, { at: placeOf(ctx, line), hint });

  if (driver === undefined || volume === undefined) {
    throw refuse(
      given,
      "Driver= and Volume= must be used together",
      "set both, for example Driver=loop and Volume=db, or remove both",
    );
  }

  if (!/^[a-z0-9][a-z0-9_-]{0,30}$/.test(driver.text)) {
    throw refuse(
      driver,
      `Driver=${driver.text} is not a valid driver name`,
      "use lower-case letters, digits, - and _",
    );
  }

  // The id becomes part of a unit's name and of paths.
  if (!/^[A-Za-z0-9][A-Za-z0-9_.:-]{0,126}$/.test(volume.text)) {
    throw refuse(volume, `Volume=${volume.text} is not a valid volume ID`, "use letters, digits and _ . : -");
  }

  const limitS = limit === undefined ? LIMIT_S_DEFAULT : Number(limit.text);
  if (!(/^\d+$/.test(limit?.text ?? "1") && limitS >= 1 && limitS <= LIMIT_S_MAX)) {
    throw refuse(
      limit ?? driver,
      `invalid value: DriverTimeout=${limit?.text}`,
      `specify whole seconds, from 1 to ${LIMIT_S_MAX}`,
    );
  }

  return { name: driver.text, volume: volume.text, limitS };
}

function readSize(
  ctx: ParseContext,
  mount: Mount | undefined,
  driver: Driver | undefined,
): Pick<Volume, "sizeBytes"> {
  const size = lastOf(ctx, section, "VolumeSize");
  if (size === undefined) return {};

  const refuse = (message: string, hint: string) =>
    new FlotillaError("volume-driver-invalid", message, { at: placeOf(ctx, size.line), hint });

  const byHand = "remove VolumeSize= and create the volume yourself";
  if (!mount || (driver?.name !== "loop" && driver?.name !== "ebs")) {
    throw refuse(
      "VolumeSize= requires Driver=loop or Driver=ebs in a mount unit",
      `set Driver= and Volume=, or ${byHand}`,
    );
  }

  if (driver.name === "ebs" && driver.volume.startsWith("vol-")) {
    throw refuse(
      `VolumeSize= cannot be used with Volume=${driver.volume}, because EC2 chooses the ID of a new volume`,
      "use a name, such as Volume=db, or remove VolumeSize=",
    );
  }

  if (!["", "auto", "ext4"].includes(mount.fsType)) {
    throw refuse(`VolumeSize= cannot be used with Type=${mount.fsType}`, `set Type=ext4, or ${byHand}`);
  }

  const sizeBytes = parseSize(size.text) ?? 0;
  if (sizeBytes < SIZE_BYTES_MIN) {
    throw refuse(`invalid value: VolumeSize=${size.text}`, "specify at least 16M, for example 512M or 20G");
  }

  return { sizeBytes };
}

/** A server provides it, as in `m1:/volume`, so nothing is attached. */
const isServed = (what: string): boolean => !isDevice(what) && /^[^/]*:/.test(what);

declare module "../../core/unit/unit.ts" {
  interface Unit {
    /** The storage of a mount unit; undefined for other units. */
    readonly volume: Volume | undefined;
  }
}

/** These options have no `read` function, because `readVolume` reads them together. */
const options: readonly FlotillaOption[] = [
  {
    name: "Access",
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
    name: "VolumeSize",
    value: "SIZE",
    meaning:
      "With Driver=loop or Driver=ebs: create the volume with this size, such as 20G, at its first use, and " +
      "format it with ext4. An existing volume is neither formatted nor resized. A volume that the cluster " +
      "has had is never created again, even after its mount unit was destroyed. Default: the volume must exist.",
  },
  {
    name: "DriverTimeout",
    value: "SECONDS",
    meaning:
      "The timeout for creating, attaching or detaching the volume. When it expires, the driver is killed and the step fails. Default: 60.",
  },
];

/** A shared mount is on every machine, so no option may choose one. */
function asGlobal(ctx: ParseContext, fleet: FleetOptions): FleetOptions {
  const { machineId, machineOf, replaces } = fleet;
  if (machineId === undefined && machineOf.length + replaces.length === 0) {
    return { ...fleet, isGlobal: true };
  }

  throw new FlotillaError(
    "volume-access-invalid",
    "Access=shared cannot be used with MachineID=, MachineOf= or Replaces=",
    {
      at: ctx.file.source,
      hint: "use MachineMetadata= and Conflicts= to select the machines that mount it",
    },
  );
}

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
