import { FlotillaError } from "../../../util/error.ts";

const RANGE_MAX = 1_000;
/** For all lists of a flotilla.toml together. */
export const NAMES_MAX = 10_000;

/**
 * Expands braces as a shell does: `app@{1..3}` is `app@1`, `app@2` and `app@3`; `{web,db}.service` is both. `room` is the
 * unused part of NAMES_MAX. `{08..10}` keeps its zeros.
 * @throws FlotillaError `settings-invalid`
 */
export function expandBraces(text: string, at?: string, room = NAMES_MAX): string[] {
  const refuse = (problem: string, hint: string): never => {
    throw new FlotillaError("settings-invalid", `${text}: ${problem}`, { at, hint });
  };
  const alternativesOf = (inside: string): string[] => {
    if (!inside.includes("..")) return inside.split(",");
    const [, from = "", to] = /^(\d{1,15})\.\.(\d{1,15})$/.exec(inside) ?? [];
    const length = Number(to) - Number(from) + 1;
    if (!(length > 0))
      refuse(`{${inside}} is not a valid range`, "write two numbers in ascending order: {1..3}");
    if (length > RANGE_MAX)
      refuse(`the range exceeds the limit of ${RANGE_MAX} names`, "split it into several ranges");
    const ends = [from, to ?? ""];
    const width = ends.some((end) => /^0\d/.test(end)) ? Math.max(...ends.map((end) => end.length)) : 0;
    return Array.from({ length }, (_, index) => String(Number(from) + index).padStart(width, "0"));
  };
  let names = [""];
  for (const [index, piece] of text.split(/\{([^{}]*)\}/).entries()) {
    const parts = index % 2 === 0 ? [piece] : alternativesOf(piece);
    if (names.length * parts.length > room)
      refuse(
        `the file exceeds the limit of ${NAMES_MAX} names`,
        "split the directory, and give each part its own owns list",
      );
    names = names.flatMap((name) => parts.map((part) => name + part));
  }
  return names;
}

/** The text with the ranges that releases up to 0.5.0 read in it: `{01..03}` was `{1..3}`. */
export const withoutLeadingZeros = (text: string): string =>
  text.replace(/\{0*(\d{1,15})\.\.0*(\d{1,15})\}/g, "{$1..$2}");
