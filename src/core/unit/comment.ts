import type { Assignment } from "./file.ts";

/** A `#` or `;` at the beginning or the end of a word. */
const inValue = /(?<!\S)[#;]|[#;](?!\S)/;
/** In a shell command, `a; b`, `;;` and `; then` are ordinary syntax. */
const inCommand = /(?<!\S)(#|;(?!;|\s*(\}|(then|do|done|elif|else|fi|esac)\b)))/;

/** What looks like a comment after a value of `[X-Flotilla]`. As in systemd's own sections, it is part of the value. */
export function commentIn({ key, value }: Assignment): string | undefined {
  const isCommand = key === "DataHook" || key === "PrimaryHook" || /^(\S+\s+)?exec:/.test(value);
  const at = isCommand ? maskQuotes(value).search(inCommand) : value.search(inValue);
  return at < 0 ? undefined : value.slice(at);
}

const maskQuotes = (command: string): string =>
  command.replace(/\\.|'[^']*'|"(\\.|[^"\\])*"/g, (quoted) => "_".repeat(quoted.length));
