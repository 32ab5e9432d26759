import type { Definition, MachineRecord } from "../../core/cluster/state.ts";
import { unmatchedMetadata } from "../../core/schedule/constraint.ts";
import { parseDefinition, type View } from "../../core/schedule/view.ts";
import { wholeText } from "../../core/unit/attachment.ts";
import { environmentFilesOf } from "../../core/unit/environment-file.ts";
import { ownFileSystem } from "../../core/unit/mount.ts";
import { expandSpecifiers } from "../../core/unit/name.ts";
import { contextOf, listOf } from "../../core/unit/parse-context.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { splitWords } from "../../core/unit/values.ts";
import { FlotillaError } from "../../util/error.ts";
import { type Rollout, revisionsOf } from "../rollouts/state.ts";
import { type Artifact, artifactOf, mentionsArtifact } from "./options.ts";
import type { StoredArtifact } from "./scripts.ts";

/** A path in an artifact that the start of a service uses. */
interface UsedPath {
  /** What follows `${ARTIFACT}/`; empty for the artifact itself. */
  readonly path: string;
  readonly role: "program" | "directory" | "argument";
  /** Whether a program's interpreter must be on the machine before the start. Otherwise the unit may provide it. */
  readonly needsInterpreter: boolean;
}

/** What an artifact has at a path. */
export type Found =
  /** `below` is the archive's only top-level directory, if that has the path. */
  | { readonly kind: "missing"; readonly below: string | undefined }
  | { readonly kind: "directory" }
  /** `head` has the first bytes, one in each character. */
  | { readonly kind: "file"; readonly isExecutable: boolean; readonly head: string };

const placeholder = `\${ARTIFACT}`;

/** The paths whose state before the start decides whether the service can start. */
export function usedPathsOf(unit: Unit): UsedPath[] {
  const ctx = contextOf(unit);
  const values = (key: string): string[] => listOf(ctx, "Service", key).map(({ value }) => value);
  const used: UsedPath[] = [{ path: "", role: "argument", needsInterpreter: false }];
  if (ownFileSystem.some((key) => values(key).length > 0)) return used;
  const use = (word: string, role: UsedPath["role"], needsInterpreter = false): void => {
    const text = unit.isTemplate ? word : expandSpecifiers(word, ctx.name);
    const match = /^(?:[\w-]+=)?\$\{ARTIFACT\}(?:\/+([^%$*?\\\s]*))?$/.exec(text ?? "");
    if (match) used.push({ path: match[1] ?? "", role, needsInterpreter });
  };
  use(values("WorkingDirectory").at(-1) ?? "", "directory");
  let needsInterpreter =
    !/^\s*(RequiresMountsFor\s*=|(Requires|BindsTo|Wants)\s*=.*\.(service|mount)\b)/m.test(
      wholeText(unit.text, unit.attachments),
    );
  for (const line of ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"].flatMap(values)) {
    const [first = "", ...rest] = splitWords(line, "drop") ?? [];
    const program = first.replace(/^[-@:+!|]+/, "");
    if (!/^[@:+!|]*-/.test(first)) {
      use(program, "program", needsInterpreter);
      for (const word of rest) use(word, "argument");
    }
    // The command may change the artifact, as chmod does, or install the interpreter of the next one.
    if (!program.startsWith(placeholder) && line.includes(placeholder)) break;
    needsInterpreter = false;
  }
  return used;
}

/** Whether the service may have another PATH than systemd's. */
export const maySetPath = (unit: Unit): boolean =>
  [wholeText(unit.text, unit.attachments), ...environmentFilesOf(unit).map((file) => file?.text)].some(
    (text) => text === undefined || /\bPATH\s*=/.test(text),
  );

const lfsPointer = /^version https:\/\/git-lfs\.github\.com\/spec\//;
const packed = /^(\x1f\x8b|\xfd7zXZ|\x28\xb5\x2f\xfd|BZh\d|PK\x03\x04|.{257}ustar)/s;

type Fault = readonly [problem: string, hint: string];

const lfsFault: Fault = ["is a Git LFS pointer", "run git lfs pull, or enable LFS in the checkout"];
const unpackHint =
  "only tar archives named .tar, .tar.gz, .tgz, .tar.xz, .tar.zst or .tar.bz2 are unpacked; rename or repack the file";

/** Beginnings of files that the kernel cannot execute. Other binary formats may have a handler in binfmt_misc. */
const programFaults: readonly (readonly [RegExp, Fault])[] = [
  [/^$/, ["is empty", "check the build"]],
  [/^#![^\n]*\r/, ["has Windows line endings (CRLF)", "convert it, for example with dos2unix"]],
  [/^\xef\xbb\xbf#!/, ["has a byte-order mark before #!", "save it as UTF-8 without BOM"]],
  [
    /^([\xce\xcf]\xfa\xed\xfe|\xca\xfe\xba\xbe\0\0\0[\x01-\x08])/,
    ["is a macOS program", "build it for Linux"],
  ],
  [/^MZ(?!qFpD)/, ["is a Windows program", "build it for Linux, or name its runtime first in the command"]],
  [packed, ["is an archive or a compressed file, not a program", unpackHint]],
  [
    /^(?!#!|MZ)[^\0-\x08]*$/,
    ["is text without a #! line", "add that line, or name the interpreter first in the command"],
  ],
];

function faultOf({ isArchive }: Artifact, { path, role }: UsedPath, found: Found): Fault | undefined {
  if (found.kind === "missing") {
    if (!isArchive) return ["does not exist, because the artifact is a single file", unpackHint];
    if (found.below !== undefined)
      return [
        `does not exist: the archive has it below the top-level directory ${found.below}`,
        `write ${placeholder}/${found.below}/${path}, or pack the directory's contents with tar -C ${found.below}`,
      ];
    // An argument may name an optional file.
    return role === "argument"
      ? undefined
      : ["does not exist in the archive", "list the archive with tar -tf"];
  }
  if (found.kind === "directory")
    return role === "program" ? ["is a directory", "append the path of the program"] : undefined;
  if (lfsPointer.test(found.head)) return lfsFault;
  if (role === "directory")
    return ["is not a directory", isArchive ? "correct WorkingDirectory=" : unpackHint];
  if (role === "argument") return undefined;
  if (!found.isExecutable) return ["is not executable", "run chmod +x on it before you pack the archive"];
  return programFaults.find(([pattern]) => pattern.test(found.head))?.[1];
}

export const cannotRun = (unit: Unit, path: string, [problem, hint]: Fault): FlotillaError =>
  new FlotillaError(
    "artifact-cannot-run",
    `${placeholder}${path && `/${path}`} ${problem}; nothing was changed`,
    { at: unit.name, hint },
  );

/** @throws FlotillaError `artifact-cannot-run` */
export function expectUsable(unit: Unit, artifact: Artifact, used: UsedPath, found: Found): void {
  const fault = faultOf(artifact, used, found);
  if (fault) throw cannotRun(unit, used.path, fault);
}

/** The interpreters that a file with these first bytes needs: absolute paths, and names that `env` searches for. */
export function interpretersOf(head: string): string[] {
  if (head.startsWith("\x7fELF")) return /\0(\/[\w./+-]*\/ld[\w.-]*\.so[.\d]*)\0/.exec(head)?.slice(1) ?? [];
  const [, path, name] = /^#![ \t]*(\/\S+)(?:[ \t]+(?:-S[ \t]+)?(\w[\w.+-]*)(?!\S))?/.exec(head) ?? [];
  return path === undefined ? [] : [path, ...(path.endsWith("/env") && name ? [name] : [])];
}

/** What the machines store, by machine and hash. A machine that is not reachable or not listed yet has no entry. */
type Holdings = ReadonlyMap<string, ReadonlyMap<string, StoredArtifact>>;

export interface ArtifactFacts {
  readonly view: View;
  readonly holdings: Holdings;
  /** Members' machines keep every artifact, so that it outlives the machines that run it. */
  isMember(machine: MachineRecord): boolean;
}

export type ArtifactTask =
  | { readonly do: "copy"; readonly artifact: Artifact; readonly from: string; readonly size: number }
  | { readonly do: "install"; readonly artifact: Artifact };

/** A machine that has the complete file. */
export function sourceOf(
  holdings: Holdings,
  hash: string,
): { readonly from: string; readonly size: number } | undefined {
  for (const [from, stored] of holdings) {
    const size = stored.get(hash)?.size;
    if (size !== undefined) return { from, size };
  }
  return undefined;
}

export const mustStore = (facts: ArtifactFacts, { unit }: ArtifactUse, machine: MachineRecord): boolean =>
  facts.isMember(machine) || isEligible(facts.view, unit, machine);

/** The next step that brings an artifact to a machine; undefined if there is none, or no source. */
export function decideDelivery(
  facts: ArtifactFacts,
  use: ArtifactUse,
  machine: MachineRecord,
): ArtifactTask | undefined {
  const { artifact, unit } = use;
  const stored = facts.holdings.get(machine.id)?.get(artifact.hash);
  if (stored?.names.includes(artifact.name)) return undefined;
  if (stored?.size !== undefined)
    return isEligible(facts.view, unit, machine) ? { do: "install", artifact } : undefined;
  const source = mustStore(facts, use, machine) ? sourceOf(facts.holdings, artifact.hash) : undefined;
  return source && { do: "copy", artifact, ...source };
}

/** An artifact, and a definition that uses it. */
export interface ArtifactUse {
  readonly artifact: Artifact;
  readonly unit: Unit;
}

/** Artifacts are large, so they are kept for fewer earlier revisions than definitions are. */
const EARLIER_REVISIONS = 2;

export function useOf(unit: Unit | undefined): ArtifactUse[] {
  const artifact = artifactOf(unit);
  return artifact && unit ? [{ artifact, unit }] : [];
}

const useIn = (name: string, contents: Definition | undefined): ArtifactUse[] =>
  contents && mentionsArtifact(wholeText(contents.text, contents.files))
    ? useOf(parseDefinition(name, contents))
    : [];

/** The artifacts of a unit's present definition, and of those to which it can be rolled back. */
export function usesOfUnit({ state, catalog }: View, name: string): ArtifactUse[] {
  const record = state.units.get(name);
  if (!record) return [];
  const earlier = revisionsOf(state, record)
    .filter(({ isPresent, notKept }) => !isPresent && notKept === undefined)
    .slice(-EARLIER_REVISIONS)
    .map(({ contents }) => contents);
  return [
    ...useOf(catalog.get(name)),
    ...[record.trial?.former, ...earlier].flatMap((one) => useIn(name, one)),
  ];
}

export const usesOfRollout = ({ changes, contents }: Rollout): ArtifactUse[] =>
  contents.length === 0
    ? []
    : Object.entries(changes).flatMap(([name, { from = -1, to }]) =>
        [contents[from], contents[to]].flatMap((one) => useIn(name, one)),
      );

/** Whether the unit could ever run on the machine. Load and conflicts do not count, because they change. */
export function isEligible({ catalog, state }: View, unit: Unit, machine: MachineRecord): boolean {
  const others = catalog.group(unit.name).flatMap((name) => (name !== unit.name && catalog.get(name)) || []);
  const admits = ({ fleet }: Unit): boolean =>
    (fleet.machineId ?? machine.id) === machine.id && !unmatchedMetadata(fleet.metadata, machine.metadata);
  return state.placements.get(unit.name)?.machine === machine.id || [unit, ...others].every(admits);
}
