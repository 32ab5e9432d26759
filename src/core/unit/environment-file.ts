// systemd reads the files of EnvironmentFile= differently from a shell, and skips what it does not understand. This
// file parses them by systemd's rules, so that a submission can refuse such lines.

import { hooksOf } from "../feature.ts";
import type { Attachment } from "./attachment.ts";
import { expandSpecifiers } from "./name.ts";
import { contextOf, isFault, listOf, type Warning } from "./parse-context.ts";
import type { Unit } from "./unit.ts";
import { nameAtPath } from "./wanted-files.ts";

/** A line of an environment file that systemd does not read as its author probably meant it. The message has no part of the file. */
interface EnvironmentFault {
  readonly line: number;
  readonly message: string;
}

/** A file in EnvironmentFile=, as systemd reads it. */
export interface EnvironmentFile {
  readonly variables: ReadonlyMap<string, string>;
  readonly faults: readonly EnvironmentFault[];
}

/** A comment, or else a name with `=` and its value: quoted parts, and then a rest in which quotes are ordinary characters. */
const entry =
  /[ \t\r\n]*(?:([#;][^\r\n]*)|([^ \t\r\n][^=\r\n]*)(?:(=)((?:[ \t]*(?:'[^']*'?|"(?:[^"\\]+|\\.?)*"?))*)[ \t]*((?:[^\\\r\n]+|\\.?)*))?)/gsy;

const quotedPart = /'([^']*)('?)|"((?:[^"\\]+|\\.?)*)("?)/gs;

/** Follows the rules of EnvironmentFile= in systemd.exec(5). */
export function parseEnvironmentFile(text: string): EnvironmentFile {
  const variables = new Map<string, string>();
  const faults: EnvironmentFault[] = [];
  let next = 1;

  for (const match of text.matchAll(entry)) {
    const [whole, comment, key = "", sign, quoted = "", rest = ""] = match;
    const line = next + countLines(/^[ \t\r\n]*/.exec(whole)?.[0] ?? "");
    next += countLines(whole);

    const name = key.replace(/(?<![ \t])[ \t]+$/, "");
    const isAssignment = sign !== undefined && /^[A-Za-z_]\w*$/.test(name);
    if (isAssignment) variables.set(name, unquote(quoted) + unescapeRest(rest));

    const message =
      comment !== undefined
        ? faultOfComment(comment, text.slice(match.index + whole.length))
        : isAssignment
          ? faultOfValue(quoted, rest)
          : faultOfName(name, sign !== undefined);

    if (message !== undefined) faults.push({ line, message });
  }

  return { variables, faults };
}

const countLines = (text: string): number => text.split("\n").length - 1;

const unquote = (quoted: string): string =>
  [...quoted.matchAll(quotedPart)]
    .map(([, single, , double = ""]) => single ?? double.replace(/\\(?:(["\\`$])|\n|$)/g, "$1"))
    .join("");

/** Only spaces that are not escaped are removed from the end. Other runs of spaces are matched whole, to take linear time. */
const unescapeRest = (rest: string): string => rest.replace(/\\(?:[\r\n]|$|(.))|[ \t]+$|([ \t]+)/gs, "$1$2");

const faultOfComment = (comment: string, following: string): string | undefined =>
  /(?<!\\)(\\\\)*\\$/.test(comment) && /^\r?\n[ \t]*[^\s#;]/.test(following)
    ? "the comment ends in a backslash, so systemd before version 254 also ignores the next line; remove the backslash"
    : undefined;

function faultOfName(name: string, hasValue: boolean): string | undefined {
  // Nothing is lost if a byte-order mark precedes an empty line or a comment.
  if (!hasValue && /^\uFEFF\s*([#;]|$)/.test(name)) return undefined;

  if (name.startsWith("\uFEFF")) {
    return "systemd ignores the line and writes it to the journal, because it begins with a byte-order mark; save the file as UTF-8 without BOM";
  }

  if (/^export[ \t]/.test(name)) {
    return 'systemd ignores the line and writes it to the journal, because it begins with "export"; remove that word';
  }

  return "systemd ignores the line, and may write it to the journal; write NAME=VALUE, with only letters, digits and _ in the name";
}

function faultOfValue(quoted: string, rest: string): string | undefined {
  const [part = "", , singleEnd, , doubleEnd] = [...quoted.matchAll(quotedPart)].at(-1) ?? [];

  // A value may have several lines. But text after its last quote suggests that this quote was meant to open another value.
  if ((singleEnd ?? doubleEnd) === "" || (part.includes("\n") && rest !== "")) {
    return "a quote is not closed, so systemd takes the following lines as part of the value; close the quote";
  }

  // A password may begin with #, and a title may contain "#5".
  if (/^#[ \t]|(?<!\\)[ \t]#(?!\d)/.test(rest) || (quoted !== "" && rest.startsWith("#"))) {
    return "systemd takes a comment after a value as part of it; put the comment on its own line, or the whole value in quotes";
  }

  // An escape such as \$ is deliberate. A backslash before the next assignment is the end of a password.
  if (/\\\r?\n\w+=/.test(rest) || rest.replace(/\\[ \t\n"'`$#\\]/g, "").includes("\\")) {
    return "systemd removes a backslash outside quotes; to keep it, put the value in single quotes";
  }

  return undefined;
}

/** systemd would drop a variable that follows a byte-order mark. A harmless mark stays, because a changed file restarts the unit. */
export const withoutMark = <File extends { readonly text: string }>(file: File): File =>
  file.text.startsWith("\uFEFF") && parseEnvironmentFile(file.text).faults.length > 0
    ? { ...file, text: file.text.slice(1) }
    : file;

export const attachedFile = ({ attachments }: Unit, name: string | undefined): Attachment | undefined =>
  attachments.find((file) => file.kind === "file" && file.name === name);

/** The files in EnvironmentFile=. Undefined stands for one that is not attached to the unit. */
export function environmentFilesOf(unit: Unit, ctx = contextOf(unit)): (Attachment | undefined)[] {
  return listOf(ctx, "Service", "EnvironmentFile").map(({ value }) => {
    const path = expandSpecifiers(value, ctx.name) ?? "";
    const [, owner, name] = /^-?\/run\/flotilla-files\/([^/]+)\/(.+)$/.exec(path) ?? [];
    return attachedFile(
      unit,
      owner === unit.name ? name : nameAtPath(unit.flotilla.files, path.replace(/^-/, "")),
    );
  });
}

/** The attached files that the unit, or a unit that is generated for it, reads as its environment. */
export function attachedEnvironmentOf(unit: Unit): Attachment[] {
  if (unit.attachments.length === 0) return [];

  const implied = hooksOf("options").map((hooks) => hooks.environmentFileOf?.(unit));
  return [...new Set([...environmentFilesOf(unit), ...implied].flatMap((file) => file ?? []))];
}

/** The lines of these files that systemd ignores or changes. `at` begins with the name of the file. */
export const faultsOfEnvironment = (unit: Unit): Warning[] =>
  attachedEnvironmentOf(unit).flatMap(({ name, text }) =>
    parseEnvironmentFile(text).faults.map(({ line, message }) => ({
      at: `${name}:${line}`,
      message,
      code: "fault",
    })),
  );

/** The faults of a unit's own lines, and those of its environment files. */
export const faultsOf = (unit: Unit | undefined): Warning[] =>
  unit ? [...unit.warnings.filter(isFault), ...faultsOfEnvironment(unit)] : [];
