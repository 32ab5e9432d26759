// Parsers keep neither the spelling of a number nor more than about 16 of its digits.

import { isTable } from "./template.ts";

export interface ParsedValues {
  readonly content: unknown;
  /** The same, with strings in place of the numbers that would be printed differently. */
  readonly quoted: unknown;
}

/** The strings and comments of TOML or JSON, which are skipped, and their decimal numbers. */
const tokens =
  /"""(?:\\[\s\S]|[^\\])*?"{3,5}|'''[\s\S]*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*'|#.*|(?<=[\s=,[]|["\s]:)(-?\d+(?:\.\d+)?)(?=[\s,\]}#]|$)/g;

/** Turns the numbers that would be printed differently into strings. */
export const quoteInexactNumbers = (text: string): string =>
  text.replace(tokens, (token, number?: string) =>
    number === undefined || String(Number(number)) === number ? token : `"${number}"`,
  );

/** The numbers in `value` that are strings in `quoted`, with their paths. `final` is `value` after all overrides. */
export function inexactNumbers(
  path: string,
  value: unknown,
  quoted: unknown,
  final: unknown,
): [string, number][] {
  if (typeof value === "number") return typeof quoted === "string" && value === final ? [[path, value]] : [];
  if (typeof value !== "object" || value === null) return [];

  return Object.entries(value).flatMap(([key, item]) =>
    inexactNumbers(`${path}.${key}`, item, Object(quoted)[key], Object(final)[key]),
  );
}

/** Marks numbers such as 2.0 as floats, which a .j2 file prints with their fraction. */
export function withWholeFloats(value: unknown, quoted: unknown): unknown {
  if (typeof value === "number") {
    return Number.isInteger(value) && String(quoted).includes(".") ? Object(value) : value;
  }

  if (Array.isArray(value)) return value.map((item, index) => withWholeFloats(item, Object(quoted)[index]));
  if (!isTable(value)) return value;

  return Object.fromEntries(
    Object.entries(value).map(([key, item]) => [key, withWholeFloats(item, Object(quoted)[key])]),
  );
}
