import { type Attachment, dropInsOf, placeOfAttachment } from "./attachment.ts";
import { type Assignment, type Entry, parseUnitFile, type UnitFile } from "./file.ts";

/** The origin of some lines of a unit that was read from several files. */
interface Part {
  readonly source: string;
  /** Its first line is the one after this. */
  readonly after: number;
}

/** A unit file followed by its drop-ins, as systemd reads them, with continuous line numbers. */
export interface WholeFile extends UnitFile {
  readonly parts: readonly Part[];
  /** The assignments by section, because a parser looks up about a hundred options. */
  readonly sections: ReadonlyMap<string, readonly Assignment[]>;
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
  let after = 0;
  const add = (part: UnitFile): void => {
    parts.push({ source: part.source, after });
    for (const entry of part.entries) entries.push({ ...entry, line: entry.line + after });
    after = entries.at(-1)?.line ?? after;
    // A value with continuation lines ends further down.
    after += entries.at(-1)?.text.split("\n").length ?? 0;
  };
  add(parseUnitFile(text, source));
  for (const each of dropInsOf(attachments)) add(parseUnitFile(each.text, placeOfAttachment(name, each)));
  const sections = new Map<string, Assignment[]>();
  for (const entry of entries) {
    if (entry.kind !== "assignment") continue;
    if (!sections.has(entry.section)) sections.set(entry.section, []);
    sections.get(entry.section)?.push(entry);
  }
  return { source, entries, parts, sections };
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
  const index = parts.findLastIndex(({ after }) => after < line);
  const part = parts[index];
  if (!part) return { line };
  return { ...(index > 0 ? { dropIn: part.source } : {}), line: line - part.after };
}
