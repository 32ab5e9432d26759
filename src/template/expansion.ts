// In Ansible, the value of a variable may itself contain tags, such as `{{ base }}/data`. This file expands those for a
// .j2 template, with the results of ansible-core 2.14. Start at `expandValues`.

import { FlotillaError, hasCode } from "../util/error.ts";
import { copyOf, mapLeaves, TaggedText, taggedTextsIn } from "./file-values.ts";
import { own } from "./language/calls.ts";
import { compile } from "./language/compiler.ts";
import { type Node, parseSyntax, type Syntax } from "./language/parser.ts";
import { Runtime } from "./language/runtime.ts";
import { Failed, isNumber, Missing, refuse } from "./language/values.ts";
import { inferValues } from "./plain.ts";
import { bounded, withTimeLimit } from "./sandbox.ts";
import { isTable, parseTemplate, type Settings } from "./template.ts";
import { childrenOf, findVariables } from "./uses.ts";

/** Selects the syntax of Jinja2. */
const SOURCE = "value.j2";

function tryParsing(text: string): Syntax | undefined {
  try {
    return parseSyntax(text, SOURCE);
  } catch (error) {
    if (hasCode(error, "template-render")) return undefined;
    throw error;
  }
}

const UNSAFE = "if the braces are meant for another program, write !unsafe before the text";

/** Docker's {{json .Config}}, which Jinja2 would read as a key of the variable json. */
const isGoTemplate = (text: string): boolean => /\{\{-? *\w+ +\.[A-Z]/.test(text);

/** A variable beside Docker's tags, as in `{{json .Config}} {{ password }}`, is not Docker's. */
const hasVariable = (text: string): boolean =>
  /\{\{-? *(?!(?:end|else|break|continue|print(?:ln)?)\b)[a-z_][\w.]* *(?:\||-?\}\})/i.test(text);

/** Whether a text seems to have a tag of Jinja2. Docker's {{.Name}} is none. */
export const hasTag = (text: string): boolean =>
  isGoTemplate(text) ? hasVariable(text) : /\{\{\s*[\w("'[]|\{%/.test(text);

/** Undefined if the text is no valid template. */
function parseValue({ text }: TaggedText): Node | undefined {
  if (isGoTemplate(text)) return undefined;

  const body = text.replace(/\n$/, "");

  // In a value, a backslash in a string between {{ and }} stands for itself.
  const tokens = tryParsing(body)?.tokens ?? [];
  let isInOutput = false;
  let escaped = "";
  let copied = 0;

  for (const [index, { type, start }] of tokens.entries()) {
    if (type.endsWith("-start")) isInOutput = type === "variable-start";
    if (type !== "string" || !isInOutput) continue;

    const end = tokens[index + 1]?.start ?? body.length;
    escaped += body.slice(copied, start) + body.slice(start, end).replaceAll("\\", "\\\\");
    copied = end;
  }

  return (tryParsing(escaped + body.slice(copied)) ?? tryParsing(body))?.root;
}

/** Such text is more likely a password, or the shell's ${#A}, than a template. */
const hasOnlyComments = ({ text }: TaggedText): boolean => !/\{[{%]/.test(text.replace(/\{#.*?#\}/gs, ""));

/** These names, and all that their values refer to. */
export const withReferences = (names: readonly string[], settings: Settings): string[] =>
  withTimeLimit(() => {
    const found = new Set(names);
    for (const name of found) {
      for (const root of taggedTextsIn(own(settings, name)).flatMap((one) => parseValue(one) ?? [])) {
        for (const other of findVariables(root).keys()) found.add(other);
      }
    }

    return [...found];
  });

interface Options {
  /** The part of the settings that comes from --set, and so has no types. */
  readonly set: Settings;
  readonly warn: (message: string) => void;
}

/** The final values of these names. One that cannot be computed is a Missing, because the template may never read it. */
export const expandValues = (names: readonly string[], settings: Settings, options: Options): Settings =>
  withTimeLimit(() => {
    const expander = new Expander(settings, options);
    return Object.fromEntries(names.map((name) => [name, expander.resolve(name)]));
  });

const isLiteral = (node: Node): boolean =>
  /^(Root|Output|Literal|Float|Sign|Array|Tuple|Group|Dict|Pair)$/.test(node.typename) &&
  childrenOf(node).every(isLiteral);

/** Records what decides the type of a value. */
class ValueRuntime extends Runtime {
  last: { readonly value: unknown; readonly text: string } | undefined;
  /** The results of the filters that keep text from being read as a list, a table or a boolean. */
  serialized = new Set<unknown>();

  override print(value: unknown): string {
    this.last = { value, text: super.print(value ?? "") };
    return this.last.text;
  }

  override filter(name: string, args: unknown[]): unknown {
    const result = super.filter(name, args);
    if (name === "string" || name === "to_json") this.serialized.add(result);
    return result;
  }

  /** The output is text, unless it spells a list, a table, True or False. */
  evaluate(root: Node): unknown {
    const output = bounded(compile(root)(this)({ names: new Map() }));
    if (!/^[[{]|^(True|False)$/.test(output)) return output;

    const whole = this.last?.text === output ? this.last.value : undefined;
    if (Array.isArray(whole) || isTable(whole) || this.serialized.has(whole)) return whole;

    const literal = tryParsing(`{{ (${output}) }}`);

    // Python has no integers with a leading zero.
    const isPadded = literal?.tokens.some(({ type, value }) => type === "int" && /^0+[1-9]/.test(value));
    if (!literal || isPadded || !isLiteral(literal.root)) return output;

    this.capture({ names: new Map() }, compile(literal.root)(this));
    return this.last?.value;
  }
}

class Expander {
  private readonly settings: Settings;
  private readonly options: Options;
  private readonly results = new Map<string, unknown>();
  private readonly pending = new Set<string>();
  private readonly serialized = new Set<unknown>();
  /** The errors that already name a value. */
  private readonly located = new Set<unknown>();

  constructor(settings: Settings, options: Options) {
    this.settings = settings;
    this.options = options;
  }

  resolve(name: string): unknown {
    if (this.results.has(name)) return this.results.get(name);

    if (this.pending.has(name)) {
      refuse(`${name} refers to itself: ${[...this.pending, name].join(" -> ")}`, "use another variable");
    }

    this.pending.add(name);

    const value = mapLeaves(own(this.settings, name), (leaf) => {
      if (leaf instanceof FlotillaError) return this.failure(name, leaf.at, leaf);
      if (!(leaf instanceof TaggedText)) return leaf;

      try {
        return this.expand(name, leaf);
      } catch (error) {
        return this.failure(name, leaf.at, error as FlotillaError);
      }
    });

    this.pending.delete(name);
    this.results.set(name, value);
    return value;
  }

  private expand(name: string, tagged: TaggedText): unknown {
    const { text, at } = tagged;
    const root = parseValue(tagged);
    if (!root)
      return hasTag(text) ? refuse("the value is no valid template", `correct its tags; ${UNSAFE}`) : text;
    if (hasOnlyComments(tagged)) refuse("{# ... #} would be removed as a comment", UNSAFE);

    const warn = (message: string): void => this.options.warn(`in ${name} (${at}): ${message}`);

    // Only a direct reference keeps the type of a number or of none.
    const referred = own(this.settings, /^\{\{\s*(\w+)\s*\}\}\n?$/.exec(text)?.[1] ?? "");
    if (referred === null || isNumber(referred)) return referred;

    const runtime = new ValueRuntime({
      values: this.valuesFor(root, text, warn),
      isOptional: () => false,
      undefinedError: (other) =>
        new FlotillaError("template-variable-undefined", `${other} has no value`, {
          hint: `give ${other} a value; ${UNSAFE}`,
        }),
      onOutput: () => {},
      warn,
    });

    runtime.serialized = this.serialized;
    const result = runtime.evaluate(root);
    if (typeof result !== "string") return result;

    const finalBreaks = (one: string): number => /\n*$/.exec(one)?.[0].length ?? 0;
    return result + "\n".repeat(Math.max(0, finalBreaks(text) - finalBreaks(result)));
  }

  /** Each variable is expanded when it is first read, and copied, because methods such as append change it. */
  private valuesFor(root: Node, text: string, warn: Options["warn"]): Settings {
    const { set } = this.options;

    const read = (name: string): unknown =>
      Object.hasOwn(set, name)
        ? inferValues(parseTemplate(SOURCE, text), { [name]: this.resolve(name) }, { typed: [], warn })[name]
        : copyOf(this.resolve(name));

    const values = {};
    for (const name of findVariables(root).keys()) {
      let value: unknown;
      Object.defineProperty(values, name, { get: () => (value ??= read(name)) });
    }

    return values;
  }

  /** A value that needs something undefined is itself undefined, so `default` applies to it. Nothing hides another error. */
  private failure(name: string, at: string | undefined, cause: FlotillaError): Missing {
    const { code = "template-render", message, hint } = cause;
    const error = this.located.has(cause)
      ? cause
      : new FlotillaError(code, `in ${name} (${at}): ${message}`, { hint });
    this.located.add(error);

    const isUndefined = hasCode(cause, "template-variable-undefined", "template-key-undefined");
    return isUndefined ? new Missing(() => error) : new Failed(() => error);
  }
}
