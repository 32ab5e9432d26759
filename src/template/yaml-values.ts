// The values for a template may come from a YAML file that was written for Ansible. This file reads it by Ansible's
// rules, so that each value means the same here.

import { isMap, isNode, isScalar, type Node, type Pair, Scalar, visit } from "yaml";
import { FlotillaError } from "../util/error.ts";
import { parseYamlDocument } from "../util/yaml.ts";
import { TaggedText } from "./file-values.ts";
import type { ParsedValues } from "./numbers.ts";

/** YAML 1.1 makes booleans and numbers of these, but Ansible does not. */
const isTextInAnsible = (source: string): boolean =>
  /^([yn]|\.(?!\d|inf|nan).*|[-+]\.(?!inf).*|[-+]?(0[\d_]*[89][\d_]*|0\d*:[\d:]+|[\d_]*e[-+]?\d+|[\d_.]*e\d+))$/i.test(
    source,
  );

const isMerge = ({ key }: Pair): boolean => isScalar(key) && key.source === "<<";

const isUnsafe = (node: unknown): boolean => isNode(node) && node.tag === "!unsafe";

/**
 * Reads YAML as Ansible does. Text with tags becomes a TaggedText, and a value that cannot be used a FlotillaError. The parser
 * needs about a kilobyte for each value, so both results come from one document.
 */
export function parseYaml(text: string, file: string): ParsedValues {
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
  if (problem) throw errorAt(problem.pos[0], problem.message);

  // The library would search the whole document for each alias.
  const anchors = new Map<string, Node>();
  visit(document, {
    Value(_, node) {
      const { tag = "", range, anchor } = node;
      if (/:(binary|omap|pairs|set)$/.test(tag)) throw errorAt(range?.[0], `${tag} is not supported`);
      if (anchor) anchors.set(anchor, node);
    },
    Alias(_, node, ancestors) {
      const target = anchors.get(node.source);
      if (target && ancestors.includes(target)) throw errorAt(node.range?.[0], "a value contains itself");
    },
  });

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

  const content = document.toJS() ?? {};
  for (const node of inexact) node.value = node.source;

  return { content, quoted: document.toJS() ?? {} };
}
