import { parse, TomlError } from "smol-toml";
import { expectShallow, tooDeep } from "./nesting.ts";

/** An error quotes the lines around its place. The URL and the headers of a webhook are credentials. */
const secretValue =
  /^(\d+: +[^=\n]*(?<![a-z])(?:url|headers|authorization|pass|password|secret|token|(?<!host_)key)(?![a-z])[^=\n]*=).*$/gim;

/** In a table of headers, any key may have a secret value. */
const anyValue = /^(\d+: +[^=\n]*=).*$/gm;
const headersTable = /^[ \t]*\[(?=.*\]).*\bheaders\b/m;

/** The part of a quoted line that is not shown. */
const longLine = /^(.{200}).+/gm;

/** Parses TOML that a person wrote. A syntax error is a TomlError, which shows the place. */
export function parseToml(text: string): Record<string, unknown> {
  try {
    return expectShallow(parse(text));
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;

    if (error.message.includes("excessively nested")) throw new Error(tooDeep);

    error.message = error.message
      .replace(longLine, "$1...")
      .replace(headersTable.test(text) ? anyValue : secretValue, "$1 ***");
    throw error;
  }
}
