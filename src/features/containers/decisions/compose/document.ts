// Parses the YAML of a Compose file into a tree whose nodes know their file and line. Aliases and merge keys are
// expanded, within limits, because a small file can expand to an enormous one. values.ts reads the tree.

import { type Document, isAlias, isMap, isScalar, isSeq, type ParsedNode, visit } from "yaml";
import { hasMoreValues, parseYamlDocument } from "../../../../util/yaml.ts";
import type { Findings } from "./findings.ts";

/** A YAML value with its file and line. Scalars are never converted: `0123`, `no` and `22:22` stay as they are written. */
export type Node = { readonly at: string; readonly tag?: "!reset" | "!override" } & (
  | { readonly kind: "null" }
  /** `written` is the text before interpolation. */
  | { readonly kind: "text"; readonly text: string; readonly written: string; readonly isUnquoted?: boolean }
  | { readonly kind: "list"; readonly items: readonly Node[] }
  | { readonly kind: "map"; readonly entries: ReadonlyMap<string, Node> }
);

export type Text = Extract<Node, { kind: "text" }>;

export const textNode = (at: string, text: string, written = text): Text => ({
  at,
  kind: "text",
  text,
  written,
});

export const mapNode = (at: string, entries: Iterable<readonly [string, Node]>): Node => ({
  at,
  kind: "map",
  entries: new Map(entries),
});

/** The limits of one YAML file. The last two apply after its aliases are expanded. */
export const limits = { bytes: 2 ** 20, depth: 50, values: 100_000, characters: 4 * 2 ** 20 } as const;

class Refusal extends Error {
  readonly at: string;
  constructor(at: string, message: string) {
    super(message);
    this.at = at;
  }
}

/** Parses a YAML file, and expands its aliases and merge keys. Undefined after an error. */
export function parseYaml(text: string, file: string, findings: Findings): Node | undefined {
  if (hasMoreValues(text, limits.values)) return findings.refuse({ at: file }, tooLarge);

  try {
    const { document, lineCounter } = parseYamlDocument(text, { schema: "failsafe" });
    const placeOf = (offset: number): string => `${file}:${Math.max(1, lineCounter.linePos(offset).line)}`;
    refuseLookalikes(document, text, placeOf, findings);

    const [error] = document.errors;
    if (!error) return createExpander(placeOf)(document.contents, `${file}:1`, 0);
    if (error.code === "RESOURCE_EXHAUSTION") return findings.refuse({ at: file }, tooDeep);

    const problem = error.code === "MULTIPLE_DOCS" ? "the file has several documents" : error.message;
    return findings.refuse({ at: placeOf(error.pos[0]) }, `invalid YAML: ${problem.replace(/: .*/s, "")}`);
  } catch (error) {
    if (error instanceof Refusal) return findings.refuse(error, error.message);
    if (error instanceof RangeError) return findings.refuse({ at: file }, tooDeep);
    throw error;
  }
}

/** A Unicode space as indentation, after a hyphen, or beside the colon of a key. */
const falseSpace = /^ *(?:-|[\w.-]+:|[\w.-]+(?=.:))?([\u00a0\u2000-\u200b\u202f\u3000])/m;

/** YAML reads such a space as a letter, so it would change a key, or cause an error about something else. */
function refuseLookalikes(
  document: Document,
  text: string,
  placeOf: (offset: number) => string,
  findings: Findings,
): void {
  if (!falseSpace.test(text)) return;

  visit(document, {
    Scalar: (_, { type, range }) => {
      if (type !== "PLAIN" || !range) return;

      // The colon of a key follows its range.
      const space = falseSpace.exec(text.slice(range[0], range[1] + 1))?.[1];
      if (!space) return;

      const code = space.charCodeAt(0).toString(16).toUpperCase().padStart(4, "0");
      findings.refuse(
        { at: placeOf(range[0]) },
        `U+${code} is a Unicode lookalike of the expected character; retype it, or quote the value`,
      );
    },
  });
}

const tooDeep = `values are nested more than ${limits.depth} levels deep`;
const tooLarge = `with its aliases expanded, the file exceeds ${limits.values} values or 4 MiB`;

type Expand = (node: ParsedNode | null, at: string, depth: number) => Node;

function createExpander(placeOf: (offset: number) => string): Expand {
  const anchors = new Map<string, { node: Node; values: number; characters: number; height: number }>();
  let [values, characters, deepest] = [0, 0, 0];

  const count = (at: string, moreValues: number, moreCharacters: number, depth: number): void => {
    values += moreValues;
    characters += moreCharacters;
    deepest = Math.max(deepest, depth);
    if (depth > limits.depth) throw new Refusal(at, tooDeep);
    if (values > limits.values || characters > limits.characters) {
      throw new Refusal(at, tooLarge);
    }
  };

  const contentsOf: Expand = (node, at, depth) => {
    count(at, 1, isScalar(node) ? String(node.value).length : 0, depth);
    if (isSeq<ParsedNode>(node)) {
      return {
        at,
        kind: "list",
        items: node.items.map((one) => expand(one, placeOf(one.range[0]), depth + 1)),
      };
    }

    if (isMap<ParsedNode, ParsedNode | null>(node)) {
      const entries = node.items.map(({ key, value }): [string, Node] => {
        const name = expand(key, at, depth + 1);
        if (name.kind !== "text") throw new Refusal(key ? placeOf(key.range[0]) : at, "a key must be text");
        return [name.text, expand(value, placeOf(key.range[0]), depth + 1)];
      });

      return mapNode(at, withMerges(entries));
    }

    if (!isScalar(node)) return { at, kind: "null" };

    const text = node.source ?? "";
    if (/\0|\p{Cs}/u.test(text)) throw new Refusal(at, "the value contains a character that is not text");

    const isUnquoted = node.type === "PLAIN" && node.tag !== `${standard}str`;
    const isNull = isUnquoted && /^(~|null|Null|NULL|)$/.test(text);
    return isNull ? { at, kind: "null" } : { ...textNode(at, text), isUnquoted };
  };

  const expand: Expand = (node, at, depth) => {
    if (isAlias(node)) {
      const found = anchors.get(node.source);
      if (!found) {
        throw new Refusal(at, "the alias has no anchor before it; quote a value that begins with *");
      }

      count(at, found.values, found.characters, depth + found.height);
      return { ...found.node, at };
    }

    const before = { values, characters, deepest };
    deepest = depth;

    const made = withTag(contentsOf(node, at, depth), node?.tag);
    const size = { values: values - before.values, characters: characters - before.characters };
    if (node?.anchor) anchors.set(node.anchor, { node: made, ...size, height: deepest - depth });
    deepest = Math.max(deepest, before.deepest);

    return made;
  };

  return expand;
}

const standard = "tag:yaml.org,2002:";
const standardTags = ["str", "int", "float", "bool", "null", "map", "seq"].map((name) => standard + name);

function withTag(node: Node, tag: string | undefined): Node {
  if (tag === "!reset" || tag === "!override") return { ...node, tag };
  if (tag === undefined || standardTags.includes(tag)) return node;
  throw new Refusal(node.at, "unknown YAML tag; quote a value that begins with !");
}

/** A mapping's own keys take precedence over those of `<<`, and an earlier merged mapping over a later one. */
function withMerges(pairs: readonly (readonly [string, Node])[]): Map<string, Node> {
  const entries = new Map<string, Node>();
  for (const [key, value] of pairs.filter(([key]) => key !== "<<")) {
    if (entries.has(key)) throw new Refusal(value.at, `the key ${key} appears twice`);
    entries.set(key, value);
  }

  for (const [, value] of pairs.filter(([key]) => key === "<<")) {
    for (const merged of value.kind === "list" ? value.items : [value]) {
      if (merged.kind !== "map") throw new Refusal(value.at, "<< requires a mapping or a list of mappings");
      for (const [key, one] of merged.entries) if (!entries.has(key)) entries.set(key, one);
    }
  }

  return entries;
}
