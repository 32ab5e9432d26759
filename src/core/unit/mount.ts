// A service must run on the same machine as the mounts that it needs. This file reads what mount and swap units
// provide, and which paths any unit needs mounted, including those that systemd implies. The catalog joins the two into
// groups.

import { FlotillaError } from "../../util/error.ts";
import { escapePath, unescapePath } from "./name.ts";
import {
  assignmentsIn,
  fault,
  type Item,
  lastOf,
  listOf,
  type ParseContext,
  placeOf,
  valuesOf,
  wordsOf,
} from "./parse-context.ts";
import { normalizePath, parentPath } from "./values.ts";

/** `[Mount]` of a mount unit. */
export interface Mount {
  readonly where: string;
  readonly what: string;
  readonly fsType: string;
  readonly options: string;
}

/** systemd's list of network file systems (fstype_is_network). */
const networkTypes = new Set(
  "afs ceph cifs smb3 smbfs sshfs ncpfs ncp nfs nfs4 gfs gfs2 glusterfs pvfs2 ocfs2 lustre davfs".split(" "),
);

/**
 * Reads `[Mount]`, with the same errors as systemd.
 * @throws FlotillaError `mount-name-mismatch`, `mount-what-missing`, `unit-path-invalid`
 */
export function readMount(ctx: ParseContext): Mount | undefined {
  if (ctx.name.type !== "mount") return undefined;

  const where = readWhere(ctx, "Mount");

  // What only a machine can expand, such as %H, is left to it.
  const what = lastOf(ctx, "Mount", "What")?.text ?? listOf(ctx, "Mount", "What").at(-1)?.value;
  if (what === undefined) {
    throw new FlotillaError("mount-what-missing", `${ctx.name.name} does not specify a source to mount`, {
      at: ctx.file.source,
      hint: "add What= to its [Mount] section",
    });
  }

  const fsType = lastOf(ctx, "Mount", "Type")?.text ?? "";
  return { where, what, fsType, options: lastOf(ctx, "Mount", "Options")?.text ?? "" };
}

/** Where= of a mount or automount unit. It must be the path in the unit's name. */
function readWhere(ctx: ParseContext, section: "Mount" | "Automount"): string {
  const named = unescapePath(ctx.name.prefix);
  const where: Item = lastOf(ctx, section, "Where") ?? { text: named ?? "", line: 1 };
  const path = normalizePath(where.text);
  const at = placeOf(ctx, where.line);

  if (path === undefined) {
    throw new FlotillaError("unit-path-invalid", `Where=${where.text} is not a normalized absolute path`, {
      at,
      hint: "use a path that starts with / and has no .. components",
    });
  }

  if (escapePath(path) !== ctx.name.prefix) {
    throw new FlotillaError(
      "mount-name-mismatch",
      `Where=${path} does not match the unit name ${ctx.name.name}`,
      {
        at,
        hint: `systemd requires them to match: rename the file to ${escapePath(path)}.${ctx.name.type}, or mount on ${named ?? "another path"}`,
      },
    );
  }

  return path;
}

/** What= of a swap unit, which must be the path in the unit's name. */
export function readSwap(ctx: ParseContext): string | undefined {
  if (ctx.name.type !== "swap") return undefined;

  const what = lastOf(ctx, "Swap", "What");
  const path = what && normalizePath(what.text);
  if (what === undefined || path === undefined || escapePath(path) === ctx.name.prefix) return what?.text;

  fault(
    ctx,
    what.line,
    `systemd rejects What=${path} in ${ctx.name.name}: rename the file to ${escapePath(path)}.swap`,
  );

  return what.text;
}

/** Whether another machine provides it. Then What= is no path on this one. */
export function isNetworkMount(mount: Mount): boolean {
  return (
    networkTypes.has(mount.fsType.replace(/^fuse\./, "")) || mount.options.split(",").includes("_netdev")
  );
}

/** Whether it shows a directory of the machine at another path. systemd creates that directory if it is missing. */
export const isBind = ({ fsType, options }: Mount): boolean =>
  fsType === "bind" || options.split(",").some((option) => option === "bind" || option === "rbind");

/** Options with which a service sees other files than the machine has. */
export const ownFileSystem = [
  "RootDirectory",
  "RootImage",
  "BindPaths",
  "BindReadOnlyPaths",
  "MountImages",
  "ExecSearchPath",
];

/** Whether What= names a block device. */
export const isDevice = (what: string): boolean => /^(\/dev\/|(UUID|LABEL|PARTUUID|PARTLABEL)=)/.test(what);

/** Options for directories that systemd creates, and their parents. */
const madeDirectories: readonly (readonly [string, string])[] = [
  ["RuntimeDirectory", "/run"],
  ["StateDirectory", "/var/lib"],
  ["CacheDirectory", "/var/cache"],
  ["LogsDirectory", "/var/log"],
  ["ConfigurationDirectory", "/etc"],
];

const watched = ["PathExists", "PathExistsGlob", "PathChanged", "PathModified", "DirectoryNotEmpty"];
const listened = ["ListenStream", "ListenDatagram", "ListenSequentialPacket", "ListenFIFO", "ListenSpecial"];

/**
 * The paths whose mounts systemd starts before this unit: RequiresMountsFor= (which nothing resets), and the implied ones
 * (unit_require_mounts_for() in systemd 252). Normalized, each once.
 */
export function readMountsFor(ctx: ParseContext, mount: Mount | undefined): string[] {
  const declared = assignmentsIn(ctx, "Unit").filter(({ key }) => key === "RequiresMountsFor");
  const paths = wordsOf(ctx, declared, "drop").flatMap(({ text, line }) => {
    const path = normalizePath(text);
    if (path === undefined) {
      fault(ctx, line, `RequiresMountsFor=${text} is not an absolute path: systemd ignores it`);
    }

    return path ?? [];
  });

  const implied = [...ofExecution(ctx), ...ofType(ctx, mount)].flatMap((path) => normalizePath(path) ?? []);
  return [...new Set([...paths, ...implied])];
}

function ofType(ctx: ParseContext, mount: Mount | undefined): string[] {
  switch (ctx.name.type) {
    case "mount":
      if (mount === undefined) return [];
      return [parentPath(mount.where) ?? [], isNetworkMount(mount) ? [] : mount.what].flat();
    case "automount":
      return [parentPath(readWhere(ctx, "Automount")) ?? []].flat();
    case "path":
      return texts(watched.flatMap((key) => valuesOf(ctx, "Path", key)));
    case "socket":
      return texts(listened.flatMap((key) => valuesOf(ctx, "Socket", key)));
    case "swap":
      return texts([lastOf(ctx, "Swap", "What")]);
    default:
      return [];
  }
}

/** The paths that a unit's processes need. Not PrivateTmp=, which only wants its mounts, nor a directory after `-`, which may be missing. */
function ofExecution(ctx: ParseContext): string[] {
  const { type } = ctx.name;
  if (!["service", "socket", "mount", "swap"].includes(type)) return [];

  const section = type.charAt(0).toUpperCase() + type.slice(1);
  const made = madeDirectories.flatMap(([key, parent]) =>
    wordsOf(ctx, listOf(ctx, section, key), "drop").map(({ text }) => `${parent}/${text.split(":")[0]}`),
  );

  return [
    ...texts(["WorkingDirectory", "RootDirectory", "RootImage"].map((key) => lastOf(ctx, section, key))),
    ...made,
  ];
}

function texts(items: readonly (Item | undefined)[]): string[] {
  return items.flatMap((item) => item?.text ?? []);
}
