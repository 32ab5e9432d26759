// `flotillactl ready` asks whether a machine could take over a mount that it does not have yet. This file derives the
// mount's prerequisites, such as a device, a helper program or a reachable server, and reads the result of
// mount-check.sh, which tests them without mounting anything.

import { isBind, type Mount } from "../../../core/unit/mount.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { shellScript } from "../../../util/shell-script.ts";
import type { Driver } from "../options.ts";

// Checks of mounts on a machine that may have to take them over

/** The prerequisites of a mount, to be checked on a machine that does not have it yet. Empty strings are not checked. */
export interface MountCheck {
  readonly unit: string;
  readonly where: string;
  /** Shared storage may be mounted already. */
  readonly isShared: boolean;
  /** A path that must exist. */
  readonly source: string;
  /** `nfs`, where mount.nfs has to be installed. */
  readonly helper: string;
  readonly server: string;
  readonly port: string;
  /** The driver that attaches the volume. */
  readonly driver: Driver | undefined;
}

/** File systems that need a mount helper, with the port of their server. */
const serverPorts: Readonly<Record<string, string>> = {
  nfs: "2049",
  nfs4: "2049",
  cifs: "445",
  smb3: "445",
  glusterfs: "24007",
};

/** Undefined: the unit is no mount. `marked`: the path that shows that a bind mount's storage is the right one. */
export function mountCheckOf(unit: Unit, marked: string | undefined): MountCheck | undefined {
  const { name, mount, volume } = unit;
  if (!mount) return undefined;

  const port = serverPorts[mount.fsType];
  const [, given] = /(?:^|,)port=(\d+)/.exec(mount.options) ?? [];
  return {
    unit: name,
    where: mount.where,
    isShared: volume?.access === "shared",
    // A driver makes the device when it attaches the volume.
    source: volume?.driver || port !== undefined ? "" : (marked ?? sourceOf(mount)),
    helper: port === undefined ? "" : mount.fsType,
    server: port === undefined ? "" : serverOf(mount.what),
    port: given ?? port ?? "",
    driver: volume?.driver,
  };
}

/** With a specifier such as %H each machine has another source. */
function sourceOf(mount: Mount): string {
  const [, key = "", value = ""] = /^(UUID|LABEL|PARTUUID|PARTLABEL)=(.+)$/.exec(mount.what) ?? [];
  const path = key === "" ? mount.what : `/dev/disk/by-${key.toLowerCase()}/${value}`;
  return !path.includes("%") && (path.startsWith("/dev/") || isBind(mount)) ? path : "";
}

/** `nas` of `nas:/data`, `[2001:db8::1]:/data` without the brackets, and of `//nas/data`. */
function serverOf(what: string): string {
  const [, bracketed, plain, windows] = /^(?:\[([^\]]+)\]:|([^/:[]+):|\/\/([^/]+)\/)/.exec(what) ?? [];
  return bracketed ?? plain ?? windows ?? "";
}

/** How long a server may take to accept a connection, in seconds. */
const SERVER_S_MAX = 2;

/**
 * `[WHERE SHARED SOURCE HELPER SERVER PORT]... -- [UNIT...]`. It prints `mount NUMBER PROBLEM` for each mount that would fail, and
 * when systemd began to start these units and had started them. Nothing is mounted or changed.
 */
export const mountCheckScript = shellScript("features/volumes/scripts/mount-check.sh", { SERVER_S_MAX });

export interface MountCheckResult {
  /** Why these mounts would fail, by unit. */
  readonly problems: ReadonlyMap<string, string>;
  /** The duration of the last start of each unit. */
  readonly startMs: ReadonlyMap<string, number>;
}

/** Parses the output of `mountCheckScript`. */
export function parseMountCheck(text: string, mounts: readonly MountCheck[]): MountCheckResult {
  const problems = new Map<string, string>();
  for (const [, number, problem = ""] of text.matchAll(/^mount (\d+) (.+)$/gm)) {
    problems.set(mounts[Number(number)]?.unit ?? "", problem);
  }

  const startMs = new Map<string, number>();

  const propertyOf = (paragraph: string, key: string) =>
    new RegExp(`^${key}=(.*)$`, "m").exec(paragraph)?.[1] ?? "";

  for (const paragraph of text.split("\n\n")) {
    const [began, ended] = ["InactiveExit", "ActiveEnter"].map((what) =>
      Number(propertyOf(paragraph, `${what}TimestampMonotonic`)),
    );
    if (began && ended && ended >= began) startMs.set(propertyOf(paragraph, "Id"), (ended - began) / 1_000);
  }

  return { problems, startMs };
}
