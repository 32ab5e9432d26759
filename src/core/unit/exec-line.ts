// Splits the value of an option such as ExecStart= into commands and words, as systemd does, so that the cluster can
// see which programs a unit runs.

import { splitWords } from "./values.ts";

/** The value of an option such as ExecStart=. */
interface ExecLine {
  /** It has the prefix `-`, so its failure is ignored. */
  readonly isOptional: boolean;
  /** The first word without prefixes, which may also stand within its quotes. */
  readonly program: string;
  /** What follows the prefixes. A `;` between two commands is a word. */
  readonly words: readonly string[];
  /** False if a quote is not closed. The words are then split at all white space. */
  readonly isValid: boolean;
}

const PREFIXES = /^[-@:+!|]*/;

/**
 * `escapes` says what becomes of `\x20`, which Quadlet writes for a space: a space, `\x20` or `x20`. The drop-ins of stored units
 * depend on the last reading.
 */
export function parseExecLine(value: string, escapes: "decode" | "keep" | "drop"): ExecLine {
  const line = value.replace(PREFIXES, "").replace(/\\(?:x([\da-f]{2})|.)/gi, (whole, hex) => {
    if (escapes === "keep") return `\\\\${whole}`;
    return escapes === "decode" && hex ? `\\${String.fromCharCode(Number.parseInt(hex, 16))}` : whole;
  });

  const split = splitWords(line, "drop");
  const words = split ?? line.split(/\s+/);
  return {
    isOptional: /^[@:+!|"']*-/.test(value),
    program: words[0]?.replace(PREFIXES, "") ?? "",
    words,
    isValid: split !== undefined,
  };
}

/** The commands of a line, as they are written. Only a `;` that stands alone, without quotes or a backslash, separates them. */
export function splitCommands(value: string): string[] {
  const commands: string[] = [];
  let start = 0;
  let quote: string | undefined;

  for (const { 0: token, index } of value.matchAll(/\\.|["']|(?<=\s);(?!\S)/g)) {
    if (token === quote) {
      quote = undefined;
    } else if (token === '"' || token === "'") {
      quote ??= token;
    } else if (token === ";" && quote === undefined) {
      commands.push(value.slice(start, index));
      start = index + 1;
    }
  }

  return [...commands, value.slice(start)].flatMap((command) => command.trim() || []);
}
