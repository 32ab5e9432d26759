import { parse, TomlError } from "smol-toml";
import { describeLookalike } from "./lookalike.ts";

/** Characters that web pages and word processors put in place of blanks, quotes and hyphens. */
const lookalike = /^[\u00a0\u2000-\u201f\u2028-\u202f\u205f\u3000«»]/u;

/** An error quotes the lines around its place. The URL and the headers of a webhook are credentials. */
const secretValue =
  /^(\d+: +[^=\n]*(?<![a-z])(?:url|headers|authorization|pass|password|secret|token|(?<!host_)key)(?![a-z])[^=\n]*=).*$/gim;

/** In a table of headers, any key may have a secret value. */
const anyValue = /^(\d+: +[^=\n]*=).*$/gm;
const headersTable = /^\s*\[.*\bheaders\b.*\]/m;

/** Parses TOML that a person wrote. Throws a TomlError, which shows the place, and names a character that only looks right. */
export function parseToml(text: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;

    error.message = error.message.replace(headersTable.test(text) ? anyValue : secretValue, "$1 ***");
    const [found] = lookalike.exec(text.split("\n")[error.line - 1]?.slice(error.column - 1) ?? "") ?? [];
    if (found === undefined) throw error;

    error.message = `${describeLookalike(found)}. ${error.message}`;
    throw error;
  }
}
