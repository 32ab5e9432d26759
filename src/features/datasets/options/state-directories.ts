// A service that keeps state on its machine's disk loses it in a failover, and its unit file rarely says so outright.
// This file finds such directories from what the file does show: StateDirectory=, Data=, BindPaths=, options such as
// --datadir, and the mounts of containers (container-commands.ts). Start at `readOwnState`. ../decisions/data-loss.ts
// judges whether they are protected.

import { artifactDirectory } from "../../../core/lease/paths.ts";
import { parseExecLine, splitCommands } from "../../../core/unit/exec-line.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import {
  assignmentsIn,
  type Item,
  isSet,
  listOf,
  type ParseContext,
} from "../../../core/unit/parse-context.ts";
import { isBelow, normalizePath, splitWords } from "../../../core/unit/values.ts";
import {
  type ContainerMount,
  containerOf,
  type Runtime,
  type VolumeDefinition,
  volumeDefinitionOf,
} from "./container-commands.ts";
import { LOCATION_KEY, machinePathOf, parseLocation } from "./location.ts";

/** A command of a service, with its specifiers and variables expanded as far as the unit file allows. */
export interface Command {
  readonly words: readonly string[];
  readonly line: number;
}

/** The usual limit of Linux for a command line. Many uses of a long variable would otherwise take gigabytes. */
const EXPANDED_MAX = 2 * 2 ** 20;

/** The commands of an option such as ExecStart=, including those of an inline shell script. */
export function readCommands(ctx: ParseContext, key: string): Command[] {
  const assignments = listOf(ctx, "Service", key);
  if (assignments.length === 0) return [];

  const variables = readVariables(ctx);
  let expanded = 0;

  const substitute = (whole: string, braced: string, bare: string): string => {
    const value = variables.get(braced ?? bare) ?? whole;
    expanded += value.length;
    return expanded > EXPANDED_MAX ? whole : value;
  };

  const expand = (word: string): string[] => {
    const text = expandKnown(ctx, word).replace(/\$\$?(?:\{(\w+)\}|(\w+))/g, substitute);
    return /^\$\w+$/.test(word) ? (splitWords(text, "drop") ?? []) : [text];
  };

  return assignments.flatMap(({ value, line }) =>
    splitCommands(value)
      .map((command) => parseExecLine(command, "decode"))
      .filter(({ isValid }) => isValid)
      .flatMap(({ words }) => [words, ...(containerOf(words) ? [] : scriptIn(words))])
      .map((words) => ({ words: words.flatMap(expand), line })),
  );
}

/** The words of a list option in `[Service]`. */
const readWords = (ctx: ParseContext, key: string): { text: string; line: number }[] =>
  listOf(ctx, "Service", key).flatMap(({ value, line }) =>
    (splitWords(value, "drop") ?? []).map((word) => ({ text: expandKnown(ctx, word), line })),
  );

/** A specifier that only the machine can expand is kept, so that the rest of a path is still known. */
const expandKnown = ({ name }: ParseContext, text: string): string =>
  text.replace(/%./gu, (specifier) => expandSpecifiers(specifier, name) ?? specifier);

/** The commands after `sh -c`. A command substitution becomes one unknown word. */
function scriptIn(words: readonly string[]): string[][] {
  const script = words.find((_, at) => /^-[a-z]*c$/.test(words[at - 1] ?? "")) ?? "";
  const simplified = script.replace(/\$\([^()]*\)|`[^`]*`/g, "$$(...)");
  const commands = simplified.match(/(?:'[^']*'|"[^"]*"|[^;&|\n])+/g) ?? [];
  return commands.map((command) => splitWords(command, "drop") ?? []);
}

const directoryOptions = { State: "/var/lib", Cache: "/var/cache", Logs: "/var/log", Runtime: "/run" };

function readVariables(ctx: ParseContext): ReadonlyMap<string, string> {
  const variables = new Map([
    ["ARTIFACT", artifactDirectory],
    ["CREDENTIALS_DIRECTORY", "/run/credentials"],
  ]);

  for (const [kind, parent] of Object.entries(directoryOptions)) {
    const [first] = readWords(ctx, `${kind}Directory`);
    if (first) variables.set(`${kind.toUpperCase()}_DIRECTORY`, `${parent}/${first.text.split(":")[0]}`);
  }

  for (const { text } of readWords(ctx, "Environment")) {
    const [, name, value = ""] = /^(\w+)=(.*)$/s.exec(text) ?? [];
    if (name !== undefined) variables.set(name, value);
  }

  return variables;
}

/** A directory in which a service keeps state. `text` is its path on the machine, except for the kind `container`. */
export interface StateDirectory extends Item {
  /** `plainDirectory`: StateDirectory= or a data option · `data`: Data= · `container`: an anonymous volume, or the container itself. */
  readonly kind: "plain" | "data" | "bind" | "volume" | "container";
  /** StateDirectory= or a data option names it, and RequiresMountsFor= does not suggest that it is on shared storage. */
  readonly isStated: boolean;
  /** With DynamicUser=: where systemd keeps the directory, if it manages it. */
  readonly privatePath?: string;
  /** The name of a named volume. */
  readonly volume?: string;
  /** Where it is mounted in the container, or by BindPaths=. */
  readonly target?: string;
}

/** Options that tell programs where to keep their data, as in `--dir /var/lib/x` and `--datadir=/var/lib/x`. */
const dataOption = /^--?(dir|dbpath|data|data[-_.]?(dir|directory|path)|storage\.tsdb\.path)$/i;

/** Directories without lasting state. */
const temporaryDirectories = [
  "/run",
  "/tmp",
  "/var/run",
  "/var/tmp",
  "/var/cache",
  "/var/log",
  "/dev",
  "/proc",
  "/sys",
];

/** Parts of the machine that containers commonly get without `:ro`. Other paths in /etc, such as /etc/letsencrypt, are state. */
const machineFiles = [
  ..."localtime timezone hosts hostname resolv.conf machine-id os-release passwd group ssl/certs pki/ca-trust"
    .split(" ")
    .map((name) => `/etc/${name}`),
  ..."/boot /bin /lib /usr/bin /usr/lib /usr/share /usr/src".split(" "),
  artifactDirectory,
];

/** Directories on a machine's own disk, whatever RequiresMountsFor= says. */
const ownDirectories = ["/", "/var", "/var/lib", "/srv", "/opt", "/home", "/mnt"];

/** Every directory in which a service keeps state, as far as its unit file and drop-ins show. */
export function readOwnState(ctx: ParseContext): readonly StateDirectory[] {
  if (ctx.name.type !== "service") return [];

  const stateDirectories = readWords(ctx, "StateDirectory").flatMap(({ text, line }) => {
    const [name, , flags] = text.split(":");
    return flags === "ro" ? [] : plainDirectory(ctx, `/var/lib/${name}`, line);
  });

  const binds = readWords(ctx, "BindPaths").map(({ text, line }): Mounted => {
    const [path = "", target] = text.replace(/^-/, "").split(":");
    return describeMount(ctx, { source: { kind: "bind", path }, target: target || path }, line);
  });

  const ofCommand = (key: string) => (command: Command) => {
    const container = containerOf(command.words);
    const named = (key === "ExecStart" ? dataDirectoriesIn(command.words) : []).flatMap((path) =>
      plainDirectory(ctx, container ? path : absolute(ctx, path), command.line),
    );
    if (!container) return named.flatMap((one) => resolveThroughMounts(binds, one) ?? one);

    const mounts = container.mounts.map((mount) =>
      describeMount(ctx, mount, lineInQuadlet(ctx, mount) ?? command.line, container.runtime),
    );

    return [
      ...mounts.flatMap(({ state }) => state ?? []),
      ...named.flatMap(
        (one) =>
          resolveThroughMounts(mounts, one) ?? { ...one, kind: "container" as const, target: one.text },
      ),
    ];
  };

  const all = [
    ...stateDirectories.flatMap((one) => resolveThroughMounts(binds, one) ?? one),
    ...startOptions.flatMap((key) => readCommands(ctx, key).flatMap(ofCommand(key))),
    ...binds.flatMap(({ state }) => state ?? []),
    ...readDeclared(ctx),
  ];

  // An artifact is read-only, and every machine gets it.
  const isState = (path: string): boolean => !isTemporary(path) && !isBelow(path, artifactDirectory);

  const links = isDynamic(ctx) ? stateDirectories.map(({ text }) => text) : [];
  return all
    .filter(({ kind, text }) => kind === "data" || isState(text))
    .map((one) => withPrivatePath(one, links));
}

const isDynamic = (ctx: ParseContext): boolean => isSet(ctx, "Service", "DynamicUser");

const startOptions = ["ExecStart", "ExecStartPre", "ExecStartPost"];

/** The volumes that a service creates with a location of their own, as a Quadlet .volume file with Device= does. */
export const readVolumeDefinitions = (ctx: ParseContext): VolumeDefinition[] =>
  startOptions
    .flatMap((key) => readCommands(ctx, key))
    .flatMap(({ words }) => volumeDefinitionOf(words) ?? []);

export const isTemporary = (path: string): boolean =>
  temporaryDirectories.some((directory) => isBelow(path, directory));

const isOfMachine = (path: string): boolean =>
  /^\/$|^%d|\.sock(et)?$/.test(path) || machineFiles.some((file) => isBelow(path, file));

export const mayContainState = (path: string): boolean => !isTemporary(path) && !isOfMachine(path);

/** The paths that a Compose file declares shared or disposable. */
export const readExemptPaths = (ctx: ParseContext): string[] =>
  listOf(ctx, "Unit", LOCATION_KEY)
    .flatMap(({ value }) => parseLocation(value) ?? [])
    .filter(({ kind }) => kind === "shared" || kind === "disposable")
    .map(machinePathOf);

function plainDirectory(ctx: ParseContext, path: string, line: number): StateDirectory[] {
  const text = normalizePath(path);
  if (text === undefined) return [];

  const isOnMount = assignmentsIn(ctx, "Unit")
    .filter(({ key }) => key === "RequiresMountsFor")
    .flatMap(({ value }) => splitWords(value, "drop") ?? [])
    .map((word) => normalizePath(word) ?? "/")
    .some((mount) => !ownDirectories.includes(mount) && isBelow(text, mount));

  return [{ kind: "plain", text, line, isStated: !isOnMount }];
}

/** The instances of a replica set have Data= on their own disks by design. */
function readDeclared(ctx: ParseContext): StateDirectory[] {
  if (listOf(ctx, "X-Flotilla", "PrimaryHook").length > 0) return [];

  return listOf(ctx, "X-Flotilla", "Data").flatMap(({ value, line }) => {
    const text = normalizePath(expandSpecifiers(value, ctx.name) ?? "");
    if (text === undefined) return [];

    const privatePath = text.replace(/^\/var\/(lib|cache|log)\//, "$&private/");
    return { kind: "data", text, line, isStated: false, ...(isDynamic(ctx) && { privatePath }) };
  });
}

/** `-D` means something else to other programs. The template postgresql.service starts the server through `exec_postgres`. */
const postgresProgram = /(^|[/_])(postgres|postmaster|pg_ctl)$/;
const postgresOption = /^(-D|--pgdata)$/;

const dataDirectoriesIn = (words: readonly string[]): string[] =>
  words.flatMap((word, at) => {
    const [, option = word, value = words[at + 1] ?? ""] = /^([^=]+)=(.*)$/.exec(word) ?? [];
    const isOfPostgres =
      postgresOption.test(option) && words.slice(0, at).some((one) => postgresProgram.test(one));
    return dataOption.test(option) || isOfPostgres ? [value] : [];
  });

const lastWordOf = (ctx: ParseContext, key: string): string | undefined => readWords(ctx, key).at(-1)?.text;

/** Resolves a path that is clearly relative. A bare word may be anything, as in `curl --data x`. */
function absolute(ctx: ParseContext, path: string): string {
  const directory = lastWordOf(ctx, "WorkingDirectory")?.replace(/^-/, "") ?? "";
  return /^\.(\/|$)/.test(path) ? `${directory}/${path}` : path;
}

/** A mount point that a service sees, and the state behind it. */
interface Mounted {
  readonly target: string;
  readonly state?: StateDirectory;
}

/** The generator copies the settings of a Quadlet file. Its author knows those, and not the command that they become. */
function lineInQuadlet(ctx: ParseContext, { target }: ContainerMount): number | undefined {
  const settings = ["Volume", "Mount"].flatMap((key) => listOf(ctx, "X-Container", key));
  return settings.findLast(({ value }) => value.includes(target) && value.split(/[:,=]/).includes(target))
    ?.line;
}

function describeMount(ctx: ParseContext, mount: ContainerMount, line: number, runtime?: Runtime): Mounted {
  const { source } = mount;
  const target = normalizePath(mount.target) ?? mount.target;
  const common = { line, target, isStated: false };
  if (source.kind === "anonymous") return { target, state: { ...common, kind: "container", text: target } };

  if (source.kind === "volume") {
    const text = `${volumesOf(ctx, runtime)}/${source.name}/_data`;
    return { target, state: { ...common, kind: "volume", text, volume: source.name } };
  }

  if (source.kind !== "bind") return { target };

  // A path with an unknown variable is kept as written, and no backup or mount covers it.
  const text = normalizePath(absolute(ctx, source.path)) ?? source.path;
  return isOfMachine(text) ? { target } : { target, state: { ...common, kind: "bind", text } };
}

/** Where a runtime keeps named volumes by default. */
function volumesOf(ctx: ParseContext, runtime: Runtime | undefined): string {
  if (runtime === "docker") return "/var/lib/docker/volumes";
  if (runtime === "nerdctl") return "/var/lib/nerdctl/*/volumes/default";

  const user = lastWordOf(ctx, "User") ?? "root";
  return `${user === "root" || user === "0" ? "/var/lib" : `~${user}/.local/share`}/containers/storage/volumes`;
}

/** Where a directory really is if one of these mounts contains it; undefined if none does. */
function resolveThroughMounts(
  mounts: readonly Mounted[],
  { text, line }: StateDirectory,
): StateDirectory[] | undefined {
  const [mount] = mounts
    .filter(({ target }) => isBelow(text, target))
    .sort((a, b) => b.target.length - a.target.length);
  if (!mount?.state) return mount && [];

  return [{ ...mount.state, text: mount.state.text + text.slice(mount.target.length), line, isStated: true }];
}

function withPrivatePath(directory: StateDirectory, links: readonly string[]): StateDirectory {
  const text = directory.text.replace(/^\/var\/lib\/private\//, "/var/lib/");
  if (directory.kind === "container" || !links.some((link) => isBelow(text, link))) return directory;
  return { ...directory, text, privatePath: text.replace("/var/lib/", "/var/lib/private/") };
}
