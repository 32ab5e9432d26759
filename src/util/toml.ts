import { parse, TomlError } from "smol-toml";

/** An error quotes the lines around its place. The URL and the headers of a webhook are credentials. */
const secretValue =
  /^(\d+: +[^=\n]*(?<![a-z])(?:url|headers|authorization|pass|password|secret|token|(?<!host_)key)(?![a-z])[^=\n]*=).*$/gim;

/** In a table of headers, any key may have a secret value. */
const anyValue = /^(\d+: +[^=\n]*=).*$/gm;
const headersTable = /^\s*\[.*\bheaders\b.*\]/m;

/** Parses TOML that a person wrote. Throws a TomlError, which shows the place. */
export function parseToml(text: string): Record<string, unknown> {
  try {
    return parse(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;

    error.message = error.message.replace(headersTable.test(text) ? anyValue : secretValue, "$1 ***");
    throw error;
  }
}
