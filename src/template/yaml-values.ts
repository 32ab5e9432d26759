import { parseDocument, visit } from "yaml";

/** YAML 1.1 makes booleans and numbers of these, but Ansible does not. */
const isTextInAnsible = (source: string): boolean =>
  /^([yn]|\.|[-+]?(0\d*[89]\d*|0\d*:[\d:]+|[\d_]*e[-+]?\d+|[\d_.]*e\d+))$/i.test(source);

/** Reads YAML as Ansible does. With `quotesInexact`, the numbers that would be printed differently become strings. */
export function parseYaml(text: string, quotesInexact: boolean): unknown {
  const document = parseDocument(text, { version: "1.1", prettyErrors: false });
  const [problem] = [...document.errors, ...document.warnings];
  if (problem)
    throw new Error(`line ${text.slice(0, problem.pos[0]).split("\n").length}: ${problem.message}`);
  visit(document, {
    Scalar(_, node) {
      const { value, source = "" } = node;
      const isInexact = typeof value === "number" && String(value) !== source;
      if (value instanceof Date || isTextInAnsible(source) || (quotesInexact && isInexact))
        node.value = source;
    },
  });
  return document.toJS() ?? {};
}
