import { shellScript } from "../shell-script.ts";
import { isNetworkMount } from "../unit/mount.ts";
import type { Unit } from "../unit/unit.ts";
import { type GivenFile, parseUnitWith } from "../unit/unit-with-files.ts";
import { attachUnitName, type Driver, volumeDirectory } from "../unit/volume.ts";
import { drivers } from "./drivers/drivers.ts";
import { findDriver } from "./find-driver.ts";

/**
 * The unit that attaches the volume of a mount. systemd starts it before the mount and stops it after, with time limits,
 * and the lease fences it like any exclusive unit. Undefined for a mount without a driver.
 */
export function attachUnitFor(mount: Unit): Unit | undefined {
  const driver = mount.volume?.driver;
  if (driver === undefined) return undefined;
  const name = attachUnitName(driver.volume);
  const shipped = drivers[driver.name];
  const files: GivenFile[] = [
    { kind: "file", name: "attach.sh", text: attachScript },
    ...(shipped === undefined ? [] : [{ kind: "file", name: "driver.sh", text: shipped } as const]),
  ];
  return parseUnitWith(name, textFor(mount, driver, files), files);
}

/** By default services start after all local mounts. Only without default dependencies can this one start before its mount. */
function textFor(mount: Unit, { name, volume, limitS }: Driver, files: readonly GivenFile[]): string {
  const run = (verb: string) =>
    `/bin/bash %t/flotilla-files/%n/attach.sh ${verb} ${name} ${volume} ${mount.name.replaceAll("\\", "\\\\")}`;
  const network = mount.mount && isNetworkMount(mount.mount) ? "After=network.target\n" : "";
  return `# Made by Flotilla for ${mount.name}, which says Driver=${name} and Volume=${volume}: change that one.
[Unit]
Description=Volume ${volume} of ${mount.name}, attached by driver ${name}
DefaultDependencies=no
Conflicts=shutdown.target
Before=shutdown.target
${network}
[Service]
Type=oneshot
RemainAfterExit=yes
EnvironmentFile=-/etc/flotilla/drivers/${name}.env
ExecStart=${run("attach")}
ExecStop=${run("detach")}
ExecStopPost=-${run("post")}
TimeoutStartSec=${limitS}
TimeoutStopSec=${limitS}

[X-Flotilla]
File=${files.map((file) => file.name).join(" ")}
`;
}

/**
 * The script of an attach unit: `attach.sh attach|detach|post DRIVER VOLUME MOUNT`. It attaches a volume only if the
 * driver's `owner` names nobody or this machine, or if FLOTILLA_RELEASED lists the owner: the cluster has a proof for each
 * of those. After a failure a file has three lines: code, message, owner. docs/reference/drivers.md has the contract with drivers.
 */
export const attachScript = shellScript("volume/attach.sh", {
  VOLUME_DIRECTORY: volumeDirectory,
  FIND_DRIVER: findDriver,
});
