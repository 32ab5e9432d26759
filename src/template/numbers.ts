// Parsers keep neither the spelling of a number nor more than about 16 of its digits.

/** The strings and comments of TOML or JSON, which are skipped, and their decimal numbers. */
const tokens =
  /"""(?:\\[\s\S]|[^\\])*?"{3,5}|'''[\s\S]*?'{3,5}|"(?:\\.|[^"\\])*"|'[^']*'|#.*|(?<=[\s=,[]|["\s]:)(-?\d+(?:\.\d+)?)(?=[\s,\]}#]|$)/g;

/** Turns the numbers that would be printed differently into strings. */
export const quoteInexactNumbers = (text: string): string =>
  text.replace(tokens, (token, number?: string) =>
    number === undefined || String(Number(number)) === number ? token : `"${number}"`,
  );

/** The paths of the numbers in `value` that are strings in `quoted`. */
export function inexactKeys(path: string, value: unknown, quoted: unknown): string[] {
  if (typeof value === "number") return typeof quoted === "string" ? [path] : [];
  if (typeof value !== "object" || value === null) return [];
  return Object.entries(value).flatMap(([key, item]) =>
    inexactKeys(`${path}.${key}`, item, Object(quoted)[key]),
  );
}
