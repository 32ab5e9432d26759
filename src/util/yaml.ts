// Compose and Ansible accept some files that are not valid YAML. So that the files which work with them also work here,
// this file parses strictly first, and repairs the indentation if that fails.

import {
  CST,
  type Document,
  type DocumentOptions,
  isScalar,
  Lexer,
  LineCounter,
  parseDocument,
  type SchemaOptions,
  visit,
} from "yaml";

interface Parsed {
  readonly document: Document.Parsed;
  readonly lineCounter: LineCounter;
}

type Options = DocumentOptions & SchemaOptions;

/** How many characters may be parsed again for one file. */
const REPARSED_MAX = 2 * 2 ** 20;

/** Parses the syntax that Compose and Ansible accept. Errors are left in the document. */
export function parseYamlDocument(text: string, options: Options): Parsed {
  const strict = parseStrictly(text, options);
  return parseLeniently(text, options, strict) ?? strict;
}

/**
 * Whether a text certainly has more values than `limit`. The parser needs about a kilobyte for each, and the lexer nothing.
 * Each separator is followed by a value, which may be empty.
 */
export function hasMoreValues(text: string, limit: number): boolean {
  if (text.length <= limit) return false;

  let [values, separators] = [0, 0];
  for (const token of new Lexer().lex(text)) {
    const type = CST.tokenType(token) ?? "";
    if (/^(alias|flow-(map|seq)-start|(\w+-quoted-)?scalar)$/.test(type)) values++;
    if (/^(comma|seq-item-ind|map-value-ind)$/.test(type)) separators++;
    if (Math.max(values, separators) > limit) return true;
  }

  return false;
}

function parseStrictly(text: string, options: Options): Parsed {
  const lineCounter = new LineCounter();

  // The library would quote the source in its errors, and takes quadratic time to find duplicate keys.
  const document = parseDocument(text, { ...options, lineCounter, prettyErrors: false, uniqueKeys: false });
  return { document, lineCounter };
}

/** The quoted string or the collection in brackets with which a text begins. Empty if a bracket is not closed. */
function leadingValue(text: string): string {
  let [length, depth] = [0, 0];
  for (const token of new Lexer().lex(text)) {
    // The lexer also emits markers that are not in the text.
    if (!text.startsWith(token, length)) continue;

    length += token.length;
    if (token === "[" || token === "{") depth++;
    if (token === "]" || token === "}") depth--;
    if (depth === 0) return text.slice(0, length);
  }

  return "";
}

/**
 * Unlike YAML, Compose and Ansible let the lines within quotes or brackets begin in any column. This indents one such value after another,
 * which changes neither values nor line numbers. Undefined if errors remain.
 */
function parseLeniently(
  text: string,
  options: Options,
  parsed: Parsed,
  done = -1,
  room: number = REPARSED_MAX,
): Parsed | undefined {
  const { document, lineCounter } = parsed;
  const [error] = document.errors;
  if (!error) return parsed;

  let start = text.length;
  visit(document, {
    Value: (_, node) => {
      if (!(isScalar(node) ? node.type?.startsWith("QUOTE") : node.flow)) return undefined;
      if (node.range && node.range[0] < error.pos[0]) start = node.range[0];
      return visit.SKIP;
    },
  });

  const lines = start > done ? leadingValue(text.slice(start)).split("\n") : [];
  const { col } = lineCounter.linePos(start);
  const left = room - text.length - lines.length * col;
  if (lines.length < 2 || left < 0) return undefined;

  const next =
    text.slice(0, start) + lines.join(`\n${" ".repeat(col)}`) + text.slice(start + lines.join("\n").length);
  return parseLeniently(next, options, parseStrictly(next, options), start, left);
}
