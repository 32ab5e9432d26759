// Compose replaces `${NAME}` in its files by variables from the environment and from `.env`. This file implements that
// interpolation, and reads environment files by Compose's rules.

import type { Absence } from "./absences.ts";
import { limits, type Node, type Text, textNode } from "./document.ts";
import type { Findings } from "./findings.ts";

export type Lookup = (name: string) => string | undefined;

/** Replaces the variables in a text. `key` is the name whose value the text is in an environment file. */
export type Interpolate = (
  text: string,
  place: { readonly at: string },
  lookup: Lookup,
  key?: string,
) => string;

const token = /\$\$|\$([A-Za-z_]\w*)|\$\{(?:([A-Za-z_]\w*)(\}|:?[-?+]))?|\}|[^$}]+|\$/g;

/** The values of all variables share one size limit, because each may consist of several others. */
export function createInterpolate(findings: Findings, onUnset: (absence: Absence) => void): Interpolate {
  let room = limits.characters;
  return (text, place, lookup, key) => {
    const tokens = text.matchAll(token);
    const unset = new Set<string>();

    const use = (name: string): string => {
      const value = lookup(name);
      if (value === undefined) unset.add(name);

      room -= value?.length ?? 0;
      return (room < 0 ? findings.refuse(place, "the variables expand to more than 4 MiB") : value) ?? "";
    };

    const choose = (name: string, operator: string, depth: number, isUsed: boolean): string => {
      const isSet = operator.startsWith(":") ? Boolean(lookup(name)) : lookup(name) !== undefined;
      const isAlternative = operator.endsWith("+") ? isSet : !isSet;
      const alternative = read(depth + 1, isUsed && isAlternative);
      if (!isUsed) return "";
      if (!isAlternative) return isSet ? use(name) : "";
      if (!operator.endsWith("?")) return alternative;

      findings.refuse(place, `the variable ${name} is required${alternative && `: ${alternative}`}`);
      return "";
    };

    const invalid = (): string =>
      findings.refuse(place, "invalid interpolation; write $$ for a dollar sign") ?? "";

    /** Reads to the end of the text, or to the brace that ends a default. An unused default reports no variables. */
    const read = (depth: number, isUsed: boolean): string => {
      if (depth > limits.depth) return invalid();

      let result = "";
      let open = 0;
      for (let next = tokens.next(); !next.done; next = tokens.next()) {
        const [whole, bare, braced, operator = "}"] = next.value;
        const name = bare ?? braced;
        if (whole === "}" && depth > 0 && open-- === 0) return result;

        if (whole === "${") {
          invalid();
        } else if (name !== undefined && operator !== "}") {
          result += choose(name, operator, depth, isUsed);
        } else if (name !== undefined) {
          result += isUsed ? use(name) : "";
        } else {
          open += whole.split("{").length - 1;
          result += whole === "$$" ? "$" : whole;
        }
      }

      return depth > 0 ? invalid() : result;
    };

    const result = read(0, true);
    for (const name of unset) {
      const absence = { at: place.at, name, ...(key && result ? describeCut(key) : describeUnset(name)) };
      findings.warn(place, `${absence.problem}, and counts as empty`);
      onUnset(absence);
    }

    return result;
  };
}

type Description = Omit<Absence, "at" | "name">;

const describeUnset = (name: string): Description => ({
  problem: `the variable ${name} is not set`,
  remedy: `set it, or write \${${name}:-} if it is to be empty`,
});

/** The variable is not named, because it may be a part of a password, as in `$2a$10$bY3ZpvQN/nTFHFSZ`. */
const describeCut = (key: string): Description => ({
  problem: `a variable within the value of ${key} is not set`,
  remedy: `put the value in single quotes to keep its dollar signs, set the variable, or write \${NAME:-} if it is to be empty`,
  cutsValue: true,
});

/** Interpolates the values of a document. Keys stay as they are. */
export function interpolateAll(node: Node, interpolate: (node: Text) => string): Node {
  if (node.kind === "text") return { ...node, text: interpolate(node) };
  if (node.kind === "list") {
    return { ...node, items: node.items.map((one) => interpolateAll(one, interpolate)) };
  }

  if (node.kind !== "map") return node;
  const entries = [...node.entries].map(([key, one]) => [key, interpolateAll(one, interpolate)] as const);
  return { ...node, entries: new Map(entries) };
}

export interface EnvironmentSource {
  readonly findings: Findings;
  readonly interpolate: Interpolate;
  /** Variables that take precedence over those of the file. */
  readonly lookup: Lookup;
}

const assignment =
  /[ \t]*(?:#[^\n]*|(?:export[ \t]+)?([\w.[\]-]+)[ \t]*(?:[=:][ \t]*(?:'((?:[^'\\]|\\.)*)'|"((?:[^"\\]|\\.)*)"|(?!['" \t])([^\n]*)))?)?/sy;

const lineEnd = /[ \t]*(?:#[^\n]*)?(?:\n|$)/y;
const escapes: Readonly<Record<string, string>> = { n: "\n", r: "\r", t: "\t", $: "$$" };

/** Reads `.env` or an `env_file`. A name without a value takes its value from `lookup`. */
export function parseEnvironment(
  text: string,
  file: string,
  { findings, interpolate, lookup }: EnvironmentSource,
): Map<string, Text> {
  const variables = new Map<string, Text>();
  const known: Lookup = (name) => lookup(name) ?? variables.get(name)?.text;
  for (let [offset, line] = [0, 1]; offset < text.length;) {
    const place = { at: `${file}:${line}` };
    assignment.lastIndex = offset;

    const [whole = "", name, single, double, plain] = assignment.exec(text) ?? [];
    lineEnd.lastIndex = offset + whole.length;

    if (!lineEnd.test(text) || whole.includes("\0")) {
      findings.refuse(place, "expected NAME=VALUE, with all quotes closed");
      break;
    }

    offset = lineEnd.lastIndex;
    line += whole.split("\n").length;
    if (name === undefined) continue;

    const isComment = plain?.startsWith("#") && /\s/.test(whole.at(-plain.length - 1) ?? "");
    if (isComment || /^[^#]*\t#/.test(plain ?? "")) {
      findings.warn(
        place,
        `${name} is followed by a comment that Compose takes for its value; quote the value that you need`,
      );
    }

    const template =
      double?.replace(/\\([nrt$"\\])/g, (_, one: string) => escapes[one] ?? one) ??
      (isComment ? "" : plain?.replace(/[ \t]#.*/s, "").trimEnd());

    const value =
      single?.replaceAll("\\'", "'") ??
      (template === undefined ? lookup(name) : interpolate(template, place, known, name));
    if (value !== undefined) variables.set(name, textNode(place.at, value));
  }

  return variables;
}

/** Reads an `env_file` with `format: raw`, in which quotes and dollar signs are ordinary characters. */
export function parseRawEnvironment(text: string, file: string, lookup: Lookup): Map<string, Text> {
  const variables = new Map<string, Text>();
  for (const [index, line] of text.split("\n").entries()) {
    const [, name, value = lookup(name ?? "")] = /^\s*([^#=\s][^=]*)(?:=(.*))?$/s.exec(line) ?? [];
    if (name !== undefined && value !== undefined) {
      variables.set(name, textNode(`${file}:${index + 1}`, value));
    }
  }

  return variables;
}
