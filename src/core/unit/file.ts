// The syntax of systemd's unit files: sections, assignments, comments and continuation lines. The parser keeps every
// line with its number, so that a file can be written back unchanged and an error can name its place. It gives no
// meaning to any option; unit.ts does that.

import { FlotillaError } from "../../util/error.ts";
import { type Attachment, dropInsOf, placeOfAttachment } from "./attachment.ts";
import { isSecretSetting, keyIn } from "./secrets.ts";

/** In bytes, for a whole file: every unit travels through the log, and stays in the state. */
const maxFileBytes = 256 * 1024;

/** One `Key=value` of a section, continuation lines joined as systemd joins them. */
export interface Assignment {
  readonly kind: "assignment";
  readonly section: string;
  readonly key: string;
  readonly value: string;
  /** The value as written, with its continuation lines. */
  readonly raw: string;
  readonly line: number;
  readonly text: string;
}

/** A section header, a comment, an empty line, or a line before the first section, which systemd ignores. */
export interface Other {
  readonly kind: "section" | "comment" | "blank" | "stray";
  readonly line: number;
  readonly text: string;
}

export type Entry = Assignment | Other;

/** A unit file with all of its lines, in order. */
export interface UnitFile {
  /** Where it comes from, for messages. */
  readonly source: string;
  readonly entries: readonly Entry[];
}

/**
 * Parses a unit file as systemd does (systemd.syntax(7)). A line without `=` and a broken section header are errors, as in
 * fleet; systemd only warns about them.
 * @throws FlotillaError `unit-file-invalid` or `unit-file-too-large`, with `at` as `source:line`
 */
export function parseUnitFile(text: string, source: string): UnitFile {
  if (new TextEncoder().encode(text).length > maxFileBytes) {
    throw new FlotillaError(
      "unit-file-too-large",
      `the unit file exceeds the limit of ${maxFileBytes} bytes`,
      {
        at: source,
      },
    );
  }

  const entries: Entry[] = [];
  let section: string | undefined;
  for (const logical of logicalLines(text)) {
    const { line, text, content } = logical;

    const refuse = (message: string, hint: string) =>
      new FlotillaError("unit-file-invalid", message, { at: `${source}:${line}`, hint });

    if (content.includes("\0")) {
      throw refuse("the line contains a NUL byte", "a unit file must be plain text");
    }

    if (content === "") {
      entries.push({ kind: "blank", line, text });
    } else if (isComment(content)) {
      entries.push({ kind: "comment", line, text });
    } else if (content.startsWith("[")) {
      if (!/^\[[^\]]+\]$/.test(content)) {
        throw refuse(`invalid section header ${content}`, "use the form [Section]");
      }

      section = content.slice(1, -1);
      entries.push({ kind: "section", line, text });
    } else if (section === undefined) {
      entries.push({ kind: "stray", line, text });
    } else {
      const equals = content.indexOf("=");

      // A line without "=" may be a failed continuation: look for white space after a final backslash in the last two entries.
      const broken = equals < 0 && entries.slice(-2).findLast(({ text }) => /\\[ \t]+[\r\n]+$/.test(text));
      if (broken) {
        throw new FlotillaError(
          "unit-file-invalid",
          "white space after the backslash keeps the line from being continued",
          {
            at: `${source}:${broken.line + broken.text.trimEnd().split("\n").length - 1}`,
            hint: "make the backslash the last character of the line",
          },
        );
      }

      if (equals < 0) {
        // It may be the second line of a secret.
        const shown = isSecretSetting(keyIn(entries.at(-1)?.text ?? ""))
          ? "this line"
          : JSON.stringify(content);
        throw refuse(`missing "=" in ${shown}`, "use the form Key=value");
      }

      const key = strip(content.slice(0, equals));
      if (key === "") throw refuse('missing option name before "="', "use the form Key=value");

      const value = strip(content.slice(equals + 1));
      const raw = strip(text.slice(text.indexOf("=") + 1).replace(/\r\n?/g, "\n"));
      entries.push({ kind: "assignment", section, key, value, raw, line, text });
    }
  }

  return { source, entries };
}

/**
 * Whether two files with the same hash also assign the same values. fleet's hash ignores an empty line after a backslash, although
 * that ends the setting.
 */
export function hasSameValues(one: string, other: string): boolean {
  const valuesOf = (text: string): string =>
    parseUnitFile(text, "unit file")
      .entries.flatMap((entry) => (entry.kind === "assignment" ? entry.value : []))
      .sort()
      .join("\n");

  return valuesOf(one) === valuesOf(other);
}

/** The text that was parsed, unchanged. */
export function serializeUnitFile(file: UnitFile): string {
  return file.entries.map((entry) => entry.text).join("");
}

/**
 * Whether a line matches, with its continuation lines and without white space around it. It takes any text: several joined
 * files may be longer than one file may be.
 */
export function hasLine(text: string, pattern: RegExp): boolean {
  for (const { content } of logicalLines(text)) if (pattern.test(content)) return true;
  return false;
}

interface LogicalLine {
  /** The number of its first physical line. */
  readonly line: number;
  /** Its physical lines as written, with their line ends. */
  readonly text: string;
  /** What is parsed: those lines joined, without the comments between them and the white space around them. */
  readonly content: string;
}

/** Physical lines, joined where one ends in an odd number of backslashes. Comments in between belong to the joined line. */
function* logicalLines(text: string): Generator<LogicalLine> {
  let line = 0;
  let open: LogicalLine | undefined;
  for (const physical of text.match(/[^\r\n]*(?:\r\n|\n|\r)|[^\r\n]+$/g) ?? []) {
    line++;

    // Most lines stand alone, and a file may have a hundred thousand.
    if (!open && line > 1 && !physical.includes("\\")) {
      yield { line, text: physical, content: strip(physical) };
      continue;
    }

    const content = physical.replace(/[\r\n]+$/, "").replace(line === 1 ? /^\uFEFF/ : "", "");
    const start: LogicalLine = open ?? { line, text: "", content: "" };
    const joined = { ...start, text: start.text + physical };

    if (isComment(strip(content))) {
      if (open) open = joined;
      else yield { ...joined, content: strip(content) };

      continue;
    }

    // The look-behind avoids quadratic time for many backslashes.
    const isContinued = (/(?<!\\)\\+$/.exec(content)?.[0].length ?? 0) % 2 === 1;
    const added = isContinued ? `${content.slice(0, -1)} ` : content;
    open = { ...joined, content: start.content + added };
    if (isContinued) continue;

    yield { ...open, content: strip(open.content) };
    open = undefined;
  }

  if (open) yield { ...open, content: strip(open.content) };
}

function isComment(content: string): boolean {
  return content.startsWith("#") || content.startsWith(";");
}

/** Removes what systemd counts as white space. The look-behind avoids quadratic time for many blanks. */
function strip(text: string): string {
  return text.replace(/^[ \t\r\n]+/, "").replace(/(?<![ \t\r\n])[ \t\r\n]+$/, "");
}

/** The origin of some lines of a unit that was read from several files. */
interface Part {
  readonly source: string;
  /** Added to the file's own line numbers to make them continuous. */
  readonly lineOffset: number;
}

/** A unit file followed by its drop-ins, as systemd reads them, with continuous line numbers. */
export interface WholeFile extends UnitFile {
  readonly parts: readonly Part[];
  /** The assignments by section, because a parser looks up about a hundred options. */
  readonly sections: ReadonlyMap<string, readonly Assignment[]>;
  /** The assignments by line, because each of them may draw a warning. */
  readonly lines: ReadonlyMap<number, Assignment>;
}

/** @throws FlotillaError as parseUnitFile, for the drop-ins too */
export function parseWithDropIns(
  name: string,
  text: string,
  source: string,
  attachments: readonly Attachment[],
): WholeFile {
  const entries: Entry[] = [];
  const parts: Part[] = [];
  let lineOffset = 0;

  const add = (part: UnitFile): void => {
    parts.push({ source: part.source, lineOffset });
    for (const entry of part.entries) {
      entries.push(lineOffset === 0 ? entry : { ...entry, line: entry.line + lineOffset });
    }

    lineOffset = entries.at(-1)?.line ?? lineOffset;

    // A value with continuation lines ends further down.
    lineOffset += entries.at(-1)?.text.split("\n").length ?? 0;
  };

  add(parseUnitFile(text, source));
  for (const each of dropInsOf(attachments)) add(parseUnitFile(each.text, placeOfAttachment(name, each)));

  const sections = new Map<string, Assignment[]>();
  const lines = new Map<number, Assignment>();
  for (const entry of entries) {
    if (entry.kind !== "assignment") continue;

    if (!sections.has(entry.section)) sections.set(entry.section, []);
    sections.get(entry.section)?.push(entry);
    lines.set(entry.line, entry);
  }

  return { source, entries, parts, sections, lines };
}

/** `file:line` for a continuous line number. */
export function placeIn(whole: WholeFile, line: number): string {
  const position = positionIn(whole, line);
  return `${position.dropIn ?? whole.source}:${position.line}`;
}

/** The position of a continuous line number: in the unit file itself, unless `dropIn` names another file. */
export function positionIn(
  { parts }: WholeFile,
  line: number,
): { readonly dropIn?: string; readonly line: number } {
  const index = parts.findLastIndex(({ lineOffset }) => lineOffset < line);
  const part = parts[index];
  if (!part) return { line };

  return { ...(index > 0 ? { dropIn: part.source } : {}), line: line - part.lineOffset };
}
