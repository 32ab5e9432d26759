// How an option of [X-Flotilla] is declared: one object has its parser and its text for the manual. The helpers here
// read a value or a list, and give every option the same kind of error. flotilla.ts collects the declarations.

import { FlotillaError } from "../../util/error.ts";
import { fileMode } from "./attachment.ts";
import type { Assignment } from "./file.ts";
import type { FlotillaOptions } from "./flotilla.ts";
import { assignmentsIn, type Item, lastOf, type ParseContext, placeOf } from "./parse-context.ts";
import { splitWords } from "./values.ts";
import type { WantedFile } from "./wanted-files.ts";

export const section = "X-Flotilla";

/** An option of a unit file, for the parser and for flotilla.unit(5). */
export interface DocumentedOption {
  readonly name: string;
  /** Older names that mean the same. */
  readonly formerly?: readonly string[];
  /** What comes after the `=`: `GLOB...` */
  readonly value: string;
  /** One paragraph for the manual: what it does, its default, and what it cannot be combined with. */
  readonly meaning: string;
}

/** An option of `[X-Flotilla]`: its documentation and its parser. */
export interface FlotillaOption extends DocumentedOption {
  /** For error messages. */
  readonly example?: string;
  /** The format that must be in force, or a member would refuse the option. A new option has the newest unreleased one. */
  readonly format?: number;
  /** It is about one placement, which a global unit does not have. */
  readonly isForPlacement?: true;
  /** What to do instead of using it in a global unit. */
  readonly globalHint?: string;
  /** What a second assignment does; by default it replaces the first. With `per`, it replaces only a value with the same key. */
  readonly repeat?: "adds" | { readonly per: string; keysOf(text: string): string[] };
  /** Whether it takes only one value in this unit, in spite of `repeat`. */
  isSingleIn?(ctx: ParseContext): boolean;
  /** Whether a value is a shell command, in which `;` does not look like a comment. */
  isCommand?(value: string): boolean;
  /** Whether this change of the value takes effect without a restart, and leaves the generated units as they are. */
  changesLive?(before: string, after: string): boolean;
  /** The refusal of a value that is valid, but does not mean what its author thinks. */
  describeMisread?(value: string): string | undefined;
  /**
   * Returns fields of `FlotillaOptions`. It is called for every unit, also without the option, and may read related options,
   * which then have no `read`. It may override `earlier` fields, except that `files` add up and the highest `format` counts.
   */
  read?(ctx: OptionContext, earlier: Partial<FlotillaOptions>): Partial<FlotillaOptions>;
}

/** The context in which `[X-Flotilla]` is read. */
export interface OptionContext extends ParseContext {
  /** All options of the section, by name. */
  readonly options: ReadonlyMap<string, FlotillaOption>;
}

/** Whether an option of `[X-Flotilla]` has a value. Unlike `lastOf`, it leaves the warnings to the option's own parser. */
export const hasOption = (ctx: ParseContext, key: string): boolean =>
  lastOf({ ...ctx, warnings: [] }, section, key) !== undefined;

/** Reads one option of `[X-Flotilla]`. An empty value resets it. @throws FlotillaError `flotilla-option-invalid` */
export function readOption<T>(
  ctx: OptionContext,
  key: string,
  parse: (text: string) => T | undefined,
): T | undefined {
  const item = lastOf(ctx, section, key);
  if (!item) return undefined;

  const value = parse(item.text);
  if (value !== undefined) return value;
  throw notUnderstood(ctx, key, item, ctx.options.get(key)?.example ?? "");
}

/** Reads the items of an option that may be given several times; `nameOf` says which of them replace earlier ones. */
export function readEach<T>(
  ctx: OptionContext,
  key: string,
  items: readonly Item[],
  {
    parse,
    nameOf,
    example,
  }: { parse(text: string): T | undefined; nameOf(value: T): string; example: string },
): T[] {
  const values = items.flatMap((item) => {
    const value = parse(item.text);

    // A template's option may be valid only for its instances.
    if (value === undefined && !ctx.name.isTemplate) throw notUnderstood(ctx, key, item, example);
    return value ?? [];
  });

  return [...new Map(values.map((value) => [nameOf(value), value])).values()];
}

const notUnderstood = (
  ctx: OptionContext,
  key: string,
  { text, line }: Item,
  example: string,
): FlotillaError => invalidOption(ctx, line, `invalid value: ${key}=${text}`, `for example ${example}`);

export const invalidOption = (
  ctx: OptionContext,
  line: number,
  message: string,
  hint: string,
): FlotillaError => {
  const assignment = assignmentsIn(ctx, section).find((one) => one.line === line);
  const hasComment = assignment !== undefined && commentIn(ctx, assignment) !== undefined;

  // Options that take a list remove the quotes, and their errors show the item without them.
  const value = assignment?.value ?? "";
  const hasQuotes = /^(["']).*\1$/.test(value) && message.endsWith(value);
  const hints = [
    ...(hasComment ? ["a comment must be on its own line"] : []),
    ...(hasQuotes ? ["remove the quotes, which are part of the value"] : []),
    hint,
  ];

  return new FlotillaError("flotilla-option-invalid", message, {
    at: placeOf(ctx, line),
    hint: hints.join("; "),
  });
};

/** A `#` or `;` at the beginning or the end of a word. */
const inValue = /(?<!\S)[#;]|[#;](?!\S)/;

/** In a shell command, `a; b`, `;;` and `; then` are ordinary syntax. */
const inCommand = /(?<!\S)(#|;(?!;|\s*(\}|(then|do|done|elif|else|fi|esac)\b)))/;

/** What looks like a comment after a value of `[X-Flotilla]`. As in systemd's own sections, it is part of the value. */
export function commentIn(ctx: OptionContext, { key, value }: Assignment): string | undefined {
  const isCommand = ctx.options.get(key)?.isCommand?.(value);
  const at = isCommand ? maskQuotes(value).search(inCommand) : value.search(inValue);
  return at < 0 ? undefined : value.slice(at);
}

const maskQuotes = (command: string): string =>
  command.replace(/\\.|'[^']*'|"(\\.|[^"\\])*"/g, (quoted) => "_".repeat(quoted.length));

export const firstWordOf = (text: string): string[] => text.split(/\s/, 1);

/** For `keysOf`: the beginning of each word, up to the separator. */
export const namesBefore =
  (separator: string) =>
  (text: string): string[] =>
    (splitWords(text, "keep") ?? []).flatMap((word) => word.split(separator, 1));

export const takesTimeSpan = (option: FlotillaOption | undefined): boolean =>
  /\bTIME\b/.test(option?.value ?? "");

/** A file that an option implies, for `files`. */
export const impliedFile = (name: string | undefined, kind: "file" | "secret"): WantedFile[] =>
  name === undefined ? [] : [{ name, mode: fileMode, isSecret: kind === "secret", isImplied: true }];
