// Judges whether a service can start with its artifact. It finds the paths in the artifact that the unit uses, and
// explains what is wrong with one that is missing or cannot be executed. The client and the leader apply the same
// rules.

import { wholeText } from "../../../core/unit/attachment.ts";
import { environmentFilesOf } from "../../../core/unit/environment-file.ts";
import { parseExecLine } from "../../../core/unit/exec-line.ts";
import { ownFileSystem } from "../../../core/unit/mount.ts";
import { expandSpecifiers } from "../../../core/unit/name.ts";
import { contextOf, listOf } from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { Artifact } from "../options.ts";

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
    const match = /^(?:[\w-]+=)?\$\{ARTIFACT\}(?:\/+(?!\/)([^%$*?\\\s]*))?$/.exec(text ?? "");
    if (match) used.push({ path: match[1] ?? "", role, needsInterpreter });
  };

  use(values("WorkingDirectory").at(-1) ?? "", "directory");

  let needsInterpreter =
    !/^[ \t]*(RequiresMountsFor\s*=|(Requires|BindsTo|Wants)\s*=.*\.(service|mount)\b)/m.test(
      wholeText(unit.text, unit.attachments),
    );

  for (const line of ["ExecCondition", "ExecStartPre", "ExecStart", "ExecStartPost"].flatMap(values)) {
    const { program, words, isOptional, isValid } = parseExecLine(line, "keep");
    if (isValid && !isOptional) {
      use(program, "program", needsInterpreter);
      for (const word of words.slice(1)) use(word, "argument");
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
    if (found.below !== undefined) {
      return [
        `does not exist: the archive has it below the top-level directory ${found.below}`,
        `write ${placeholder}/${found.below}/${path}, or pack the directory's contents with tar -C ${found.below}`,
      ];
    }

    // An argument may name an optional file.
    return role === "argument"
      ? undefined
      : ["does not exist in the archive", "list the archive with tar -tf"];
  }

  if (found.kind === "directory") {
    return role === "program" ? ["is a directory", "append the path of the program"] : undefined;
  }

  if (lfsPointer.test(found.head)) return lfsFault;
  if (role === "directory") {
    return ["is not a directory", isArchive ? "correct WorkingDirectory=" : unpackHint];
  }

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
