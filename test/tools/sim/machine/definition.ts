import "../../../features.ts";
import { notesSetup } from "../../../../src/core/lease/drop-in.ts";
import { parseUnitFile } from "../../../../src/core/unit/file.ts";
import { parseUnit } from "../../../../src/core/unit/unit.ts";
import { startSteps } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { volumeOfUnit } from "../../../../src/features/volumes/options.ts";

/** A unit as systemd has loaded it: its file with its drop-in behind it. */
export interface Definition {
  readonly name: string;
  /** Both texts, to see whether a daemon-reload is needed. */
  readonly source: string;
  /**
   * What of it lives: a process, a mount, or nothing, as of a timer or a socket that waits. A unit that attaches a volume
   * has a process while it does, and then an attachment; what detaches it takes it from its own machine alone.
   */
  readonly kind: "process" | "mount" | "trigger" | "target" | "attachment" | "detaching";
  readonly fragmentPath: string;
  readonly dropInPaths: readonly string[];
  readonly requires: readonly string[];
  readonly wants: readonly string[];
  readonly bindsTo: readonly string[];
  readonly requisite: readonly string[];
  readonly partOf: readonly string[];
  readonly after: readonly string[];
  readonly asserts: readonly { readonly key: string; readonly path: string }[];
  readonly mountsFor: readonly string[];
  readonly mount: { readonly where: string; readonly what: string; readonly isGlobal: boolean } | undefined;
  readonly slice: string;
  readonly isRestarting: boolean;
  readonly isOneshot: boolean;
  /** It has no process while it is up, and what it has set up goes by its stop command alone. */
  readonly setsUp: boolean;
  /** It notes with which gate it has started. */
  readonly notesStart: boolean;
  /** What it attaches, how long that may take, and from whom it may take it. */
  readonly attaches:
    | { readonly volume: string; readonly limitMs: number; readonly released: readonly string[] }
    | undefined;
  /** What a timer or a socket starts. */
  readonly triggers: readonly string[];
}

/** systemd does not load a service whose ExecStart= is misspelt. */
export const isRejected = (text = ""): boolean => text.includes("ExecStrat=");

const directory = "/run/systemd/system";

/** What a daemon-reload makes of the files in /run/systemd/system. */
export function loadDefinitions(files: ReadonlyMap<string, string>): Map<string, Definition> {
  const definitions = new Map<string, Definition>();
  for (const path of files.keys()) {
    const name = path.slice(directory.length + 1);
    if (/^[^/]+\.(service|mount|target|timer|socket)$/.test(name) && !name.includes("@.")) {
      definitions.set(name, define(name, files));
    }
  }

  return definitions;
}

export function sourceOf(name: string, files: ReadonlyMap<string, string>): string | undefined {
  const text = files.get(`${directory}/${name}`);
  if (text === undefined) return undefined;
  return [text, ...dropInsOf(name, files).map((path) => files.get(path))].join("\n");
}

/** Where a person changes a unit of one machine; it sorts behind ours. */
export const overridePath = (name: string) => `/etc/systemd/system/${name}.d/zzz-local.conf`;

const dropInsOf = (name: string, files: ReadonlyMap<string, string>) =>
  [`${directory}/${name}.d/zz-flotilla.conf`, overridePath(name)].filter((path) => files.has(path));

export function define(name: string, files: ReadonlyMap<string, string>): Definition {
  const source = sourceOf(name, files) ?? "";

  const values = (wanted: string) =>
    parseUnitFile(source, name).entries.flatMap((entry) =>
      entry.kind === "assignment" && entry.key === wanted ? [entry.value] : [],
    );

  const words = (key: string) => values(key).flatMap((value) => value.split(/\s+/));
  const unit = parseUnit(name, files.get(`${directory}/${name}`) ?? "");
  return {
    name,
    source,
    kind: kindOf(name),
    fragmentPath: `${directory}/${name}`,
    dropInPaths: dropInsOf(name, files),
    requires: words("Requires"),
    wants: words("Wants"),
    bindsTo: words("BindsTo"),
    requisite: words("Requisite"),
    partOf: words("PartOf"),
    after: words("After"),
    asserts: ["AssertFileNotEmpty", "AssertPathExists"].flatMap((key) =>
      values(key).map((path) => ({ key, path })),
    ),
    mountsFor: unit.mountsFor,
    mount: unit.mount && {
      where: unit.mount.where,
      what: unit.mount.what,
      isGlobal: unit.fleet.isGlobal,
    },
    slice: values("Slice").at(-1) ?? "system.slice",
    isRestarting: values("Restart").at(-1) === "always",
    isOneshot: values("Type").at(-1) === "oneshot" && values("RemainAfterExit").at(-1) !== "yes",
    setsUp: notesSetup(source),
    notesStart: startSteps.every((line) => source.includes(line)),
    attaches: attachesOf(name, values),
    triggers: unit.triggers,
  };
}

function attachesOf(name: string, values: (key: string) => string[]): Definition["attaches"] {
  const volume = volumeOfUnit(name);
  if (volume === undefined) return undefined;

  const [, released = ""] = /^"FLOTILLA_RELEASED=(.*)"$/.exec(values("Environment").at(-1) ?? "") ?? [];
  const limitMs = 1_000 * Number(values("TimeoutStartSec").at(-1));
  return { volume, limitMs, released: released.split(" ").filter(Boolean) };
}

function kindOf(name: string): Definition["kind"] {
  if (name.endsWith(".mount")) return "mount";
  if (name.endsWith(".target")) return "target";
  return /\.(timer|socket)$/.test(name) ? "trigger" : "process";
}
