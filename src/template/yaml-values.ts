// The values for a template may come from a YAML file that was written for Ansible. This file reads it by Ansible's
// rules, so that each value means the same here.

import { isMap, isNode, isScalar, type Node, type Pair, Scalar, visit } from "yaml";
import { FlotillaError } from "../util/error.ts";
import { parseYamlDocument } from "../util/yaml.ts";
import { TaggedText } from "./file-values.ts";

/** YAML 1.1 makes booleans and numbers of these, but Ansible does not. */
const isTextInAnsible = (source: string): boolean =>
  /^([yn]|\.(?!\d|inf|nan).*|[-+]\.(?!inf).*|[-+]?(0[\d_]*[89][\d_]*|0\d*:[\d:]+|[\d_]*e[-+]?\d+|[\d_.]*e\d+))$/i.test(
    source,
  );

const isMerge = ({ key }: Pair): boolean => isScalar(key) && key.source === "<<";

const isUnsafe = (node: unknown): boolean => isNode(node) && node.tag === "!unsafe";

/**
 * Reads YAML as Ansible does. With `quotesInexact`, the numbers that would be printed differently become strings. Text with tags
 * becomes a TaggedText, and a value that cannot be used a FlotillaError.
 */
export function parseYaml(text: string, quotesInexact: boolean, file: string): unknown {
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

  visit(document, {
    Value(_, { tag = "", range }) {
      if (/:(binary|omap|pairs|set)$/.test(tag)) throw errorAt(range?.[0], `${tag} is not supported`);
    },
    Alias(_, node, ancestors) {
      const target = node.resolve(document);
      if (target && ancestors.includes(target)) throw errorAt(node.range?.[0], "a value contains itself");
    },
  });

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
      const isInexact = typeof value === "number" && String(value) !== source;
      if (value instanceof Date || isTextInAnsible(source) || (quotesInexact && isInexact)) {
        node.value = source;
      }

      if (role !== "key" && /\{[{%#]/.test(source) && ![...ancestors, node].some(isUnsafe)) {
        node.value = new TaggedText(source, placeOf(node));
      }

      return undefined;
    },
  });

  return document.toJS() ?? {};
}
