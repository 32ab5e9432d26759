// The conversion reads a Compose file only through `Value`, which wraps one YAML node with its place in the file. Its
// methods check the type, and record an error or a warning instead of throwing, so one run reports all mistakes.

import { mostSimilar } from "../../../../util/similar.ts";
import type { Node, Text } from "./document.ts";
import type { Findings, Topic } from "./findings.ts";
import { type Keys, keys, type Scope } from "./keys.ts";

/** What a text must look like, and how to say that. */
export type Form = readonly [pattern: RegExp, expected: string];

export const forms = {
  name: [/^[A-Za-z0-9_][\w.-]{0,62}$/, "a name of at most 63 letters, digits and _ . -"],
  count: [/^\d{1,9}$/, "a whole number"],
  number: [/^-?(\d{1,12}(\.\d*)?|\.\d+)$/, "a number"],
  size: [/^(-1|\d+(\.\d+)? ?([kmgt]i?)?b?)$/i, "a size such as 512m"],
  word: [/^[^\s"'\\]+$/, "one word without quotes"],
  line: [/^[^\p{Cc}]+$/u, "one line of text"],
  mode: [/^(0o?)?[0-7]{3,4}$/, "an octal mode such as 0440"],
} as const satisfies Readonly<Record<string, Form>>;

const ITEMS_MAX = 1_000;

/**
 * A value in a Compose file, which may be absent. Each method reports a value of another type, and then treats it as absent.
 * No message quotes the value.
 */
export class Value {
  readonly node: Node | undefined;
  /** The path of keys, such as `services.web.image`. */
  readonly name: string;
  readonly at: string;
  readonly #findings: Findings;

  constructor(node: Node | undefined, name: string, at: string, findings: Findings) {
    this.node = node?.kind === "null" ? undefined : node;
    this.name = name;
    this.at = node?.at ?? at;
    this.#findings = findings;
  }

  get isSet(): boolean {
    return this.node !== undefined;
  }

  reportingTo(findings: Findings): Value {
    return new Value(this.node, this.name, this.at, findings);
  }

  refuse(problem: string): undefined {
    return this.#findings.refuse(this, `${this.name || "the file"} ${problem}`);
  }

  miss(problem: string, topic?: Topic): undefined {
    return this.#findings.miss(this, `${this.name} ${problem}`, topic);
  }

  /** Reports that the source of a secret is missing. `isKept`: the cluster has the secret. */
  lack(problem: string, isKept: boolean): undefined {
    return isKept ? this.warn(`${problem}, so the cluster keeps the value that it has`) : this.miss(problem);
  }

  warn(problem: string, topic?: Topic): undefined {
    return this.#findings.warn(this, `${this.name} ${problem}`, topic);
  }

  get(key: string): Value {
    const node = this.#as("map", "a mapping")?.entries.get(key);
    return new Value(node, this.name ? `${this.name}.${key}` : key, this.at, this.#findings);
  }

  entries(): [string, Value][] {
    return [...(this.#as("map", "a mapping")?.entries.keys() ?? [])].map((key) => [key, this.get(key)]);
  }

  items(): Value[] {
    const items = this.#as("list", "a list")?.items ?? [];
    if (items.length > ITEMS_MAX) return this.refuse(`has more than ${ITEMS_MAX} items`) ?? [];

    return items.flatMap((node) => {
      const item = new Value(node, this.name, this.at, this.#findings);
      return item.isSet ? item : (item.refuse("has an empty item") ?? []);
    });
  }

  /** Like `items`, but a single value counts as a list. */
  oneOrMore(): Value[] {
    return this.node?.kind === "text" ? [this] : this.items();
  }

  scalar(): Text | undefined {
    return this.#as("text", "a single value");
  }

  /** An empty text counts as absent, because that is what an unset variable leaves. */
  text(form?: Form): string | undefined {
    const text = this.scalar()?.text || undefined;
    return text === undefined || !form || form[0].test(text) ? text : this.refuse(`must be ${form[1]}`);
  }

  required(form?: Form): string | undefined {
    const isAbsent = !this.node || (this.node.kind === "text" && this.node.text === "");
    return isAbsent ? this.refuse("is required") : this.text(form);
  }

  texts(form?: Form): string[] {
    return this.oneOrMore().flatMap((item) => item.text(form) ?? []);
  }

  oneOf<const Choice extends string>(...choices: Choice[]): Choice | undefined {
    const text = this.text();
    if (text === undefined) return undefined;
    return choices.find((choice) => choice === text) ?? this.refuse(`must be ${choices.join(" or ")}`);
  }

  boolean(): boolean | undefined {
    const text = this.text([/^(true|false|yes|no|on|off|y|n)$/i, "true or false"]);
    return text === undefined ? undefined : /^(true|yes|on|y)$/i.test(text);
  }

  count(): number | undefined {
    const text = this.text(forms.count);
    return text === undefined ? undefined : Number(text);
  }

  /** A duration such as `1m30s`, in milliseconds. */
  duration(): number | undefined {
    const text = this.text([/^(0|(\d{1,9}(\.\d+)?(ns|us|ms|s|min|m|h|d|w))+)$/, "a duration such as 1m30s"]);
    if (text === undefined) return undefined;

    const parts = [...text.matchAll(/([\d.]+)([a-z]+)/g)];
    return Math.ceil(
      parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (unitMs[unit] ?? 0), 0),
    );
  }

  /** Reports each key of a mapping that is not supported. */
  check(scope: Scope, advice: Readonly<Record<string, string | undefined>> = {}): this {
    const { supported, ignored = {}, refused = {} }: Keys = keys[scope];
    for (const [key, value] of this.entries()) {
      if (supported.includes(key)) continue;

      if (Object.hasOwn(ignored, key)) {
        value.warn(`is ignored: ${ignored[key]}`);
      } else if (Object.hasOwn(refused, key)) {
        if (value.node?.kind === "map" && value.node.entries.size === 0) continue;
        value.refuse(`is not supported: ${advice[key] ?? refused[key]}`);
      } else {
        const similar = mostSimilar(key, supported);
        const guess = similar ? `; did you mean ${similar}?` : "";
        if (!key.startsWith("x-") || similar === "x-flotilla") value.refuse(`is not supported${guess}`);
      }
    }

    return this;
  }

  #as<Kind extends Node["kind"]>(kind: Kind, expected: string): Extract<Node, { kind: Kind }> | undefined {
    if (this.node === undefined) return undefined;

    return this.node.kind === kind
      ? (this.node as Extract<Node, { kind: Kind }>)
      : this.refuse(`must be ${expected}`);
  }
}

const unitMs: Readonly<Record<string, number>> = {
  ns: 0.000_001,
  us: 0.001,
  ms: 1,
  s: 1_000,
  m: 60_000,
  min: 60_000,
  h: 3_600_000,
  d: 86_400_000,
  w: 604_800_000,
};
