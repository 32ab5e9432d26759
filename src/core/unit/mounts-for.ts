import { isNetworkMount, type Mount, readWhere } from "./mount.ts";
import {
  assignmentsIn,
  type Item,
  lastOf,
  listOf,
  type ParseContext,
  valuesOf,
  warn,
  wordsOf,
} from "./parse-context.ts";
import { normalizePath, parentPath } from "./path.ts";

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
    if (path === undefined)
      warn(ctx, line, `RequiresMountsFor=${text} is not an absolute path: systemd ignores it`);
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
