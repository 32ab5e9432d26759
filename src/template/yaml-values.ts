import { isScalar, type Pair, parseDocument, visit } from "yaml";

/** YAML 1.1 makes booleans and numbers of these, but Ansible does not. */
const isTextInAnsible = (source: string): boolean =>
  /^([yn]|\.(?!\d|inf|nan).*|[-+]\.(?!inf).*|[-+]?(0[\d_]*[89][\d_]*|0\d*:[\d:]+|[\d_]*e[-+]?\d+|[\d_.]*e\d+))$/i.test(
    source,
  );

const isMerge = ({ key }: Pair): boolean => isScalar(key) && key.source === "<<";

/** Reads YAML as Ansible does. With `quotesInexact`, the numbers that would be printed differently become strings. */
export function parseYaml(text: string, quotesInexact: boolean): unknown {
  const document = parseDocument(text, {
    version: "1.1",
    prettyErrors: false,
    uniqueKeys: false,
    customTags: (tags) => [...tags, { tag: "!unsafe", resolve: (source: string) => source }],
  });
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
    Map(_, { items }) {
      // Merged keys come first.
      items.sort((one, other) => Number(isMerge(other)) - Number(isMerge(one)));
    },
    Scalar(_, node) {
      const { value, source = "" } = node;
      const isInexact = typeof value === "number" && String(value) !== source;
      if (value instanceof Date || isTextInAnsible(source) || (quotesInexact && isInexact))
        node.value = source;
    },
  });
  return document.toJS() ?? {};
}
