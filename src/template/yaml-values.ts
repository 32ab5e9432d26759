// The values for a template may come from a YAML file that was written for Ansible. This file reads it by Ansible's
// rules, so that each value means the same here.

import {
  isAlias,
  isCollection,
  isMap,
  isNode,
  isPair,
  isScalar,
  type Node,
  type Pair,
  Scalar,
  visit,
} from "yaml";
import { FlotillaError } from "../util/error.ts";
import { DEPTH_MAX, tooDeep } from "../util/nesting.ts";
import { hasMoreValues, parseYamlDocument } from "../util/yaml.ts";
import { TaggedText } from "./file-values.ts";
import type { ParsedValues } from "./numbers.ts";

/** YAML 1.1 makes booleans and numbers of these, but Ansible does not. */
const isTextInAnsible = (source: string): boolean =>
  /^([yn]|\.(?!\d|inf|nan).*|[-+]\.(?!inf).*|[-+]?(0[\d_]*[89][\d_]*|0\d*:[\d:]+|[\d_]*e[-+]?\d+|[\d_.]*e\d+))$/i.test(
    source,
  );

const isMerge = ({ key }: Pair): boolean => isScalar(key) && key.source === "<<";

const isUnsafe = (node: unknown): boolean => isNode(node) && node.tag === "!unsafe";

/** The first two apply with the aliases expanded. The library searches all earlier aliases to resolve one. */
const limits = { values: 500_000, characters: 64 * 2 ** 20, aliases: 10_000 } as const;

const tooLarge = `with its aliases expanded, the file exceeds ${limits.values} values or 64 MiB`;

interface Size {
  values: number;
  characters: number;
  height: number;
}

/** Refuses unsupported tags, and a document that would exceed the limits, without expanding its aliases. */
function checkNodes(root: unknown, errorAt: (offset: number | undefined, message: string) => Error): void {
  const anchors = new Map<string, Node>();
  const sizes = new Map<Node, Size>();
  let aliases = 0;

  const measure = (node: unknown, depth: number): Size => {
    const size = { values: 1, characters: isScalar(node) ? (node.source?.length ?? 0) : 0, height: 0 };
    if (!isNode(node)) return size;

    const refuse = (message: string): never => {
      throw errorAt(node.range?.[0], message);
    };

    if (isAlias(node)) {
      if (++aliases > limits.aliases) refuse(`the file has more than ${limits.aliases} aliases`);
      const target = anchors.get(node.source);
      return target ? (sizes.get(target) ?? refuse("a value contains itself")) : size;
    }

    if (depth > DEPTH_MAX) refuse(tooDeep);
    if (/:(binary|omap|pairs|set)$/.test(node.tag ?? "")) refuse(`${node.tag} is not supported`);
    if (node.anchor) anchors.set(node.anchor, node);

    for (const item of isCollection(node) ? node.items : []) {
      for (const child of isPair(item) ? [item.key, item.value] : [item]) {
        const { values, characters, height } = measure(child, depth + 1);
        size.values += values;
        size.characters += characters;
        size.height = Math.max(size.height, height + 1);
      }
    }

    if (size.height > DEPTH_MAX) refuse(tooDeep);
    if (size.values > limits.values || size.characters > limits.characters) refuse(tooLarge);
    if (node.anchor) sizes.set(node, size);
    return size;
  };

  measure(root, 0);
}

/**
 * Reads YAML as Ansible does. Text with tags becomes a TaggedText, and a value that cannot be used a FlotillaError. The parser
 * needs about a kilobyte for each value, so both results come from one document.
 */
export function parseYaml(text: string, file: string): ParsedValues {
  if (hasMoreValues(text, limits.values)) throw new Error(tooLarge);

  const { document, lineCounter } = parseYamlDocument(text, {
    version: "1.1",
    customTags: [
      ...["!unsafe", "!vault"].map((tag) => ({ tag, resolve: (source: string) => source })),
      { tag: "!unsafe", collection: "seq" },
      { tag: "!unsafe", collection: "map" },
    ],
  });

  const placeOf = ({ range }: Node): string => `${file}:${lineCounter.linePos(range?.[0] ?? 0).line}`;

  const unusable = (node: Node, message: string, hint: string): Scalar => {
    const error = new FlotillaError("template-values-unreadable", message, { at: placeOf(node), hint });
    return Object.assign(new Scalar(error), node.anchor ? { anchor: node.anchor } : {});
  };

  const errorAt = (offset: number | undefined, message: string): Error =>
    new Error(`line ${text.slice(0, offset).split("\n").length}: ${message}`);

  const [problem] = [...document.errors, ...document.warnings];
  if (problem)
    throw errorAt(problem.pos[0], problem.code === "RESOURCE_EXHAUSTION" ? tooDeep : problem.message);

  checkNodes(document.contents, errorAt);

  const inexact: Scalar[] = [];
  visit(document, {
    Map(_, node) {
      const { items, flow } = node;
      if (flow && items.some(({ key }) => isMap(key))) {
        return unusable(node, "a value that begins with {{ needs quotes", 'write "{{ NAME }}"');
      }

      // Merged keys come first.
      items.sort((one, other) => Number(isMerge(other)) - Number(isMerge(one)));
      return undefined;
    },
    Scalar(role, node, ancestors) {
      if (node.tag === "!vault") {
        return unusable(
          node,
          "a !vault value cannot be decrypted",
          "override it in a later file, or with --set",
        );
      }

      const { value, source = "" } = node;
      if (value instanceof Date || isTextInAnsible(source)) node.value = source;
      if (typeof value === "number" && String(value) !== source) inexact.push(node);

      if (role !== "key" && /\{[{%#]/.test(source) && ![...ancestors, node].some(isUnsafe)) {
        node.value = new TaggedText(source, placeOf(node));
      }

      return undefined;
    },
  });

  // The library would refuse a hundred uses of one anchor.
  const options = { maxAliasCount: -1 };
  const content = document.toJS(options) ?? {};
  for (const node of inexact) node.value = node.source;

  return { content, quoted: document.toJS(options) ?? {} };
}
