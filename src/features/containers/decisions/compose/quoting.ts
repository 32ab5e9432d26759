// A value passes two parsers: Quadlet's, which splits some options into words, and then systemd's, which expands % and $ in the
// command line that Quadlet has built.

/** Protects a text from systemd's specifiers and variables. */
export const literal = (text: string): string => text.replace(/[%$]/g, "$&$&");

const escapes: Readonly<Record<string, string>> = { "\n": "\\n", "\t": "\\t", "\r": "\\r" };

/** One word for an option that Quadlet or systemd splits. Specifiers and variables in it are still expanded. */
export function quote(word: string): string {
  if (/^[\w@%+=:,./${}-]+$/.test(word)) return word;

  const escaped = word
    .replace(/[\\"]/g, "\\$&")
    .replace(
      /[\0-\x1f\x7f]/g,
      (one) => escapes[one] ?? `\\x${one.charCodeAt(0).toString(16).padStart(2, "0")}`,
    );

  return `"${escaped}"`;
}

/** Whether Quadlet reads the value of an option that it does not split exactly as it is written. */
export const isPlain = (value: string): boolean =>
  /^(?![\s"'])[^\p{Cc}\u2028\u2029]+(?<![\s"'\\])$/u.test(value);

/** A line for EnvironmentFile= of systemd. */
export const environmentLine = (name: string, value: string): string =>
  `${name}="${value.replace(/["\\`$]/g, "\\$&")}"\n`;

export interface SplitCommand {
  readonly words: readonly string[];
  /** The unquoted operator of a shell at which the command ends. */
  readonly operator: string | undefined;
}

const unescaped: Readonly<Record<string, string>> = { n: "\n", t: "\t", "\n": "" };

/** Splits a command as Compose does, but joins continued lines. Undefined if a quote is not closed. */
export function splitCommand(text: string): SplitCommand | undefined {
  const words: string[] = [];
  let word: string | undefined;
  let end = 0;
  const parts = /([ \t\r\n]+|$)|([;&|<>])|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\.|`[^`]*`|\$\([^()]*\)|[^'"\\]/gsy;

  for (const [whole, space, operator, single, double] of text.matchAll(parts)) {
    end += whole.length;
    if (whole === "\\\n") continue;

    if (space === undefined && operator === undefined) {
      word =
        (word ?? "") +
        (single ?? (double ?? whole).replace(/\\(.)/gs, (_, one: string) => unescaped[one] ?? one));
      continue;
    }

    const isDescriptor = operator === ">" && /^\d+$/.test(word ?? "");
    if (word !== undefined && !isDescriptor) words.push(word);
    if (operator !== undefined) return { words, operator };

    word = undefined;
  }

  return end < text.length ? undefined : { words, operator: undefined };
}
