// The functions with which the core and the features read options from a unit file. They follow systemd's rules: the
// last assignment counts, an empty one resets a list, and specifiers such as %i are expanded. Each value keeps its
// line, for messages.

import { FlotillaError, maskUrlCredentials } from "../../util/error.ts";
import type { Assignment } from "./file.ts";
import { parseWithDropIns, placeIn, type WholeFile } from "./file.ts";
import { expandSpecifiers, parseUnitName, type UnitName } from "./name.ts";
import type { Unit } from "./unit.ts";
import { type Backslash, parseBoolean, splitWords } from "./values.ts";

/** A problem in a unit file that does not prevent it from being parsed. */
export interface Warning {
  readonly at: string;
  readonly message: string;
  /** `install-ignored`: the cluster does not act on this line of [Install]. `fault`: see the function of that name. */
  readonly code?: "install-ignored" | "fault" | undefined;
}

/** A unit file while it is being parsed under its name. `warnings` grows. */
export interface ParseContext {
  readonly file: WholeFile;
  readonly name: UnitName;
  readonly warnings: Warning[];
}

/** Creates a context for reading further options of a parsed unit. */
export const contextOf = ({
  name,
  text,
  attachments,
}: Pick<Unit, "name" | "text" | "attachments">): ParseContext => ({
  file: parseWithDropIns(name, text, name, attachments),
  name: parseUnitName(name),
  warnings: [],
});

/** A word or value of an option, expanded, with its line. */
export interface Item {
  readonly text: string;
  readonly line: number;
}

export function assignmentsIn(ctx: ParseContext, section: string): readonly Assignment[] {
  return ctx.file.sections.get(section) ?? [];
}

export function placeOf(ctx: ParseContext, line: number): string {
  return placeIn(ctx.file, line);
}

export function warn(ctx: ParseContext, line: number, message: string, code?: "fault"): void {
  const assignment = ctx.file.lines.get(line);

  // In a template, a value with instance specifiers can only be judged for the instances.
  if (ctx.name.isTemplate && /%[iInNfjJ]/.test(assignment?.value ?? "")) return;

  ctx.warnings.push({
    at: placeOf(ctx, line),
    message: maskUrlCredentials(message),
    ...(assignment?.section === "Install" && { code: "install-ignored" }),
    ...(code && { code }),
  });
}

/**
 * Records a line that would not do what it says. The parser cannot throw, because every member parses stored units again, and
 * they keep running. `refuseFaults` keeps such a line out of new definitions.
 */
export const fault = (ctx: ParseContext, line: number, message: string): void =>
  warn(ctx, line, message, "fault");

export const isFault = ({ code }: Warning): boolean => code === "fault";

/** Names all faults at once. @throws FlotillaError `unit-file-invalid` */
export function refuseFaults(warnings: readonly Warning[]): void {
  // The instances of a template repeat its faults.
  const faults = new Map(warnings.filter(isFault).map((one) => [`${one.at}: ${one.message}`, one]));
  const [first] = faults.values();
  if (!first) return;

  const lines = [first.message, ...[...faults.keys()].slice(1, FAULTS_MAX)];
  throw new FlotillaError("unit-file-invalid", lines.join("\n"), { at: first.at });
}

/** More would hide the first ones if a file is in another format altogether. */
const FAULTS_MAX = 20;

/** The assignments of a list option that count: an empty one resets all before it. */
export function listOf(ctx: ParseContext, section: string, key: string): Assignment[] {
  const all = assignmentsIn(ctx, section).filter((assignment) => assignment.key === key);
  return all.slice(all.findLastIndex((assignment) => assignment.value === "") + 1);
}

/** The value of a single option: the last one counts, and an empty one resets it. */
export function lastOf(ctx: ParseContext, section: string, key: string): Item | undefined {
  const assignment = listOf(ctx, section, key).at(-1);
  return assignment && expandItem(ctx, assignment.value, assignment);
}

/** Whether a boolean option is on. */
export function isSet(ctx: ParseContext, section: string, key: string): boolean {
  return parseBoolean(lastOf(ctx, section, key)?.text ?? "") ?? false;
}

/** The values of a list option with one value a line. */
export function valuesOf(ctx: ParseContext, section: string, key: string): Item[] {
  return listOf(ctx, section, key).flatMap(
    (assignment) => expandItem(ctx, assignment.value, assignment) ?? [],
  );
}

/** The words of assignments, unquoted and expanded. Words that only a machine can expand are left out. */
export function wordsOf(ctx: ParseContext, assignments: readonly Assignment[], backslash: Backslash): Item[] {
  return assignments.flatMap((assignment) => {
    const words = splitWords(assignment.value, backslash);
    if (words === undefined) {
      // A backslash that fails to continue its line has the same effect.
      refuseFaults(ctx.warnings);
      throw new FlotillaError("unit-file-invalid", `unbalanced quotes in ${assignment.key}=`, {
        at: placeOf(ctx, assignment.line),
        hint: "close the quote; systemd would ignore the whole line",
      });
    }

    return words.flatMap((word) => expandItem(ctx, word, assignment) ?? []);
  });
}

/** The text with expanded specifiers; undefined, with a warning, if only a machine can expand them. */
export function expandItem(ctx: ParseContext, text: string, assignment: Assignment): Item | undefined {
  const { line, key } = assignment;
  const expanded = expandSpecifiers(text, ctx.name);
  if (expanded !== undefined) return { text: expanded, line };

  // The service gets its environment expanded by systemd.
  if (key === "Environment") return undefined;

  // systemd still acts on its own options.
  const report = assignment.section === "X-Flotilla" ? fault : warn;
  report(
    ctx,
    line,
    `${key}=${text} is ignored by the cluster: it contains a specifier that only systemd on the machine can expand`,
  );

  return undefined;
}
