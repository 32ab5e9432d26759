// Flotilla installs a user's unit file unchanged, and puts its own additions into one drop-in. For an exclusive unit,
// these tie it to the lease: it starts only through its gate, and runs in the slice that a fence kills. The drop-in
// also lists the unit's other files, so that a later leader can remove them. docs/internals/guard.md explains the
// mechanism.

import { hasLine } from "../unit/file.ts";
import { contextOf, lastOf, listOf } from "../unit/parse-context.ts";
import type { Setup } from "../unit/side-effects.ts";
import { type DelayClass, namesOf, setupScript, unitDirectory } from "./paths.ts";

/** A unit as it is pushed to a machine. */
export interface PushedUnit {
  readonly name: string;
  /** Its unit file. */
  readonly text: string;
  readonly isExclusive: boolean;
  readonly delayS?: DelayClass;
  /** The files that come with it. */
  readonly manifest?: Manifest;
  /** Lines for [Unit] that come from the cluster, and not from the unit file. */
  readonly additions?: readonly string[];
  /** `NAME=value` for its processes; only for an exclusive service. */
  readonly environment?: readonly string[];
  /** More lines for the section of its type; only for an exclusive service. */
  readonly steps?: readonly string[];
  /** What it sets up outside its processes; only for an exclusive service. */
  readonly setup?: Setup | undefined;
}

/** The files of a unit on a machine, and their version. A leader reads both back from the drop-in. */
export interface Manifest {
  /** 0 while they are being written. */
  readonly version: number;
  readonly paths: readonly string[];
}

/** Sorts after all other drop-ins (lease.md, rule 13), and marks the unit as one of Flotilla's. */
export const dropInPath = (unit: string) => `${unitDirectory}/${unit}.d/zz-flotilla.conf`;

/** The unit types whose processes live in a slice, each with its section. */
const sections: Readonly<Record<string, string>> = {
  service: "Service",
  mount: "Mount",
  socket: "Socket",
  swap: "Swap",
};

/** The section for Slice=; undefined for a type without processes. */
export const sliceSection = (unit: string) => sections[unit.slice(unit.lastIndexOf(".") + 1)];

/**
 * What Flotilla adds to a unit file. It has no Requires= and no BindsTo=, because a unit that needs the lease must not
 * start it (rule 12). systemd checks the gate at every start (rule 11).
 */
export function dropIn(unit: PushedUnit): string {
  const marker =
    "# Written by Flotilla, which starts and stops this unit. Change the unit with `flotillactl submit --replace`.\n";

  const head = `${marker}${unit.manifest ? manifestLine(unit.manifest) : ""}`;
  const additions = (unit.additions ?? []).map((line) => `${line}\n`).join("");
  if (!unit.isExclusive) return additions === "" ? head : `${head}[Unit]\n${additions}`;

  const { target, slice, validFile, gatePath } = namesOf(unit.delayS);
  const section = sliceSection(unit.name);
  const environment = (unit.environment ?? []).map((pair) => `Environment=${quoted(pair)}\n`).join("");
  const steps = [...containerCleanup(unit), ...withoutPidFile(unit), ...(unit.steps ?? [])]
    .map((line) => `${line}\n`)
    .join("");

  const body = section
    ? `[${section}]\nSlice=${slice}\n${isKilledWhole(unit) ? "" : killWhole}${isLazy(unit) ? busyStays : ""}${environment}${steps}${unit.setup ? setupNotes(unit.setup, unit.delayS) : ""}`
    : "";

  return `${head}[Unit]
Requisite=${target}
PartOf=${target}
After=${target}
AssertFileNotEmpty=${validFile}
AssertPathExists=${gatePath(unit.name)}
${additions}${body}`;
}

/** Extends the drop-in of a non-exclusive unit, so that the unit cannot start. Such a unit never gets a gate. */
export const requiringGate = (unit: string, dropInText: string): string =>
  `${dropInText}[Unit]\nAssertPathExists=${namesOf(undefined).gatePath(unit)}\n`;

/**
 * A fence kills the `podman rm` of a Quadlet service along with its container. Podman then still lists the container as running, and
 * the next start on that machine would fail. So the removal also runs before each start.
 */
function containerCleanup({ text }: PushedUnit): string[] {
  if (!text.includes("[X-Container]")) return [];

  const removal =
    /^ExecStopPost=(?=.{0,4096}$)(-(?:\/bin\/sh -c '.*' \S+ )?\S*podman .*\brm (?:-v )?-f -i \S+)$/m.exec(
      withConditionalRemoval(text),
    )?.[1];
  return removal === undefined ? [] : [`ExecStartPre=${removal}`];
}

/**
 * After any ExecStartPost=, such as the cluster's, systemd waits for the PID file. Without one, it does so only for Type=forking,
 * so another service may never write that file, like Debian's Redis. These lines replace the other effects of PIDFile=.
 */
function withoutPidFile({ name, text, steps = [], setup }: PushedUnit): string[] {
  const addsCommand = setup !== undefined || steps.some((line) => line.startsWith("ExecStartPost="));
  if (!addsCommand || !text.includes("PIDFile")) return [];

  const ctx = contextOf({ name, text, attachments: [] });
  const file = listOf(ctx, "Service", "PIDFile").at(-1)?.value;
  const isAwaited =
    lastOf(ctx, "Service", "Type")?.text === "forking" || listOf(ctx, "Service", "ExecStartPost").length > 0;
  if (file === undefined || isAwaited) return [];

  const path = /^[/%]/.test(file) ? file : `%t/${file}`;
  return ["PIDFile=", `Environment="PIDFILE=${path}"`, `ExecStopPost=-+/bin/rm -f "${path}"`];
}

/** Podman deletes the ID file with the container. Without the file, its removal would do nothing, but take its time to start. */
export const withConditionalRemoval = (text: string): string =>
  text.replace(
    /^ExecStopPost=-(\S*podman .*\brm (?:-v )?-f -i --cidfile=(\S+))$/m,
    (_, removal, idFile) => `ExecStopPost=-/bin/sh -c '[ ! -e "$$0" ] || exec "$$@"' ${idFile} ${removal}`,
  );

/** One quoted word, whatever it contains: parts of it come from machines (systemd.syntax(7), Quoting). */
const quoted = (text: string): string => {
  const escaped = text.replace(/[\\"]/g, "\\$&").replaceAll("%", "%%");
  return `"${escaped.replace(/\p{Cc}/gu, (character) => `\\x${character.charCodeAt(0).toString(16).padStart(2, "0")}`)}"`;
};

const manifestLine = ({ version, paths }: Manifest) => `# Files: ${[version, ...paths].join(" ")}\n`;

/** The files that a unit's drop-in names. */
export const pathsIn = (text: string | undefined): readonly string[] =>
  /^# Files: \d+ (.*)$/m.exec(text ?? "")?.[1]?.split(" ") ?? [];

/** The drop-in while files are being written: it names all of `paths`. */
export const whileWriting = (text: string, paths: readonly string[]): string =>
  text.replace(/^# Files: .*\n/m, "").replace(/\n/, `\n${manifestLine({ version: 0, paths })}`);

/** An unmount is a proof only if nobody uses the mount any more. A lazy unmount hides a mount that is still written to. */
const busyStays = "LazyUnmount=no\n";
const isLazy = (unit: PushedUnit) => unit.name.endsWith(".mount") && hasLine(unit.text, /^LazyUnmount\s*=/i);

/**
 * systemd runs a command only after the one before has succeeded, and ExecCondition= before all others. So each note
 * proves that everything before it is done.
 */
function setupNotes({ after }: Setup, delayS: DelayClass): string {
  const directory = delayS === undefined ? "" : ` ${namesOf(delayS).setupDirectory}`;
  return [
    ["ExecCondition", "starting"],
    ["ExecStartPost", "up"],
    ["ExecStop", "stopped"],
    ["ExecStopPost", "down"],
  ]
    .map(([key, state]) => `${key}=+/bin/sh ${setupScript} ${state} %n ${after}${directory}\n`)
    .join("");
}

/** Whether the service's drop-in notes how far its own commands have come. */
export const notesSetup = (dropInText: string | undefined): boolean =>
  dropInText?.includes(`${setupScript} down`) ?? false;

/** A stop is a proof only if it leaves no process behind. */
const killWhole = "KillMode=control-group\nSendSIGKILL=yes\n";

const isKilledWhole = (unit: PushedUnit) =>
  !hasLine(unit.text, /^(KillMode\s*=\s*(none|process)|SendSIGKILL\s*=\s*(no|n|false|f|off|0))$/i);
