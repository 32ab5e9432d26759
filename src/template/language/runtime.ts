// A template is compiled to JavaScript, whose operators and types differ from those of Jinja2. The compiled code
// therefore does nothing itself, and calls a method of `Runtime` for every operation. These methods give a .j2 file
// Jinja2's meaning, and enforce the limits on size and iterations. nunjucks-runtime.ts overrides some of them for .njk
// files.

import type { FlotillaError } from "../../util/error.ts";
import { mostSimilar } from "../../util/similar.ts";
import { filters as systemdFilters } from "../filter.ts";
import { bounded, expectIterations, expectSize } from "../sandbox.ts";
import { isTable, type Settings } from "../template.ts";
import { ansibleFilters, ansibleTests, quoteForShell } from "./ansible.ts";
import { type Builtins, type Dialect, invoke, Keywords, own, splitArguments } from "./calls.ts";
import { formatPercent, represent } from "./format.ts";
import { jinjaFilters, jinjaTests } from "./jinja.ts";
import { createTable, isKey, methodsOf } from "./methods.ts";
import { calculate, compare, isSequence, slice } from "./operators.ts";
import {
  float,
  integerOf,
  isEqual,
  isFloat,
  isNumber,
  isTrue,
  itemsOf,
  kindOf,
  Missing,
  numberOf,
  refuse,
  required,
  setKey,
  stringOf,
  tableOf,
  tuple,
  unlessFailed,
} from "./values.ts";

export interface Scope {
  readonly names: Map<string, unknown>;
  readonly parent?: Scope;
  /** For an iteration of a loop: the names of the iteration before it. */
  readonly previous?: ReadonlyMap<string, unknown>;
}

/** The left side of an assignment. */
export type Target = string | Target[] | { readonly namespace: string; readonly key: string };
export type Block = (scope: Scope) => string;
type Expression = (scope: Scope) => unknown;

/** What a rendering provides. */
export interface Host {
  readonly values: Settings;
  /** Whether the template handles the absence of this variable. */
  isOptional(name: string): boolean;
  undefinedError(name: string): FlotillaError;
  /** Is called with the text of each `{{ }}`. */
  onOutput(text: string, line: number): void;
  warn(message: string): void;
}

const REFERENCE = "docs/reference/template-language.md lists what is available";
const childScope = (parent: Scope): Scope => ({ names: new Map(), parent });

function range(...args: unknown[]): number[] {
  const [start = 0, stop = 0, step = 1] = (args.length === 1 ? [0, ...args] : args).map(integerOf);
  if (step === 0) refuse("the step of a range is zero", "specify another step");

  const length = Math.ceil((stop - start) / step);
  expectIterations(length);
  return Array.from({ length }, (_, index) => start + index * step);
}

function cycler(...items: unknown[]): object {
  let index = 0;
  return {
    get current() {
      return items[index % items.length];
    },
    next: () => items[index++ % items.length],
  };
}

function joiner(...args: unknown[]): () => unknown {
  const [[separator], keywords] = splitArguments(args);
  let calls = 0;
  return () => (calls++ === 0 ? "" : (separator ?? keywords.get("sep") ?? ", "));
}

const functions = { range, cycler, joiner, dict: createTable, namespace: createTable };

const cycle = (index: number, ...values: unknown[]): unknown => values[index % values.length];

/** Returns the function that gives the variable `loop` for an index. */
function loopVariables(items: readonly unknown[]): (index: number) => object {
  const { length } = items;
  let last: unknown = null;

  const changed = (...values: unknown[]): boolean => {
    const isSame = isEqual(last, values);
    last = values;
    return !isSame;
  };

  return (index) => ({
    index: index + 1,
    index0: index,
    revindex: length - index,
    revindex0: length - index - 1,
    first: index === 0,
    last: index === length - 1,
    length,
    previtem: items[index - 1],
    nextitem: items[index + 1],
    cycle: cycle.bind(null, index),
    changed,
  });
}

/** Serves a single rendering. */
export class Runtime implements Dialect {
  /** The line of the current operation. */
  line = 1;
  protected readonly host: Host;
  protected readonly filters: Builtins = { ...jinjaFilters(this), ...ansibleFilters(this) };
  protected readonly tests: Builtins = { ...jinjaTests(this), ...ansibleTests(this) };
  private iterations = 0;
  private printed = 0;

  constructor(host: Host) {
    this.host = host;
  }

  /** Every operation passes through here, so that it has a line, and its result a limit. */
  run(line: number, method: keyof Runtime, operands: unknown[]): unknown {
    this.line = line;
    return bounded(Reflect.apply(this[method] as () => unknown, this, operands));
  }

  print(value: unknown): string {
    const text = value === null ? this.printNone() : this.text(value);
    this.printed += text.length;
    expectSize(this.printed);

    this.host.onOutput(text, this.line);
    return text;
  }

  text(given: unknown): string {
    const value = this.inOrder(required(given));
    return typeof value === "string" ? value : represent(value);
  }

  /** The value of something that is only examined. */
  optional(value: unknown): unknown {
    return required(value);
  }

  isTrue(value: unknown): boolean {
    return isTrue(this.optional(value));
  }

  /** `or` returns its left operand if that is true, and `and` if it is false. */
  choose(truth: boolean, left: unknown, right: () => unknown): unknown {
    return this.isTrue(left) === truth ? left : right();
  }

  omitted(): Missing {
    return new Missing("the else of the condition", { substitute: "" });
  }

  float(value: number): unknown {
    return float(value);
  }

  list(items: unknown[]): unknown[] {
    return items;
  }

  tuple(items: unknown[]): unknown[] {
    return tuple(this.list(items));
  }

  table(pairs: unknown[][]): unknown {
    return createTable(pairs);
  }

  keywords(pairs: [string, unknown][]): Keywords {
    bounded(pairs);
    return new Keywords(pairs);
  }

  variable(scope: Scope, name: string): unknown {
    const value = this.find(scope, name);
    return value === undefined ? this.undefinedVariable(name) : unlessFailed(value);
  }

  member(target: unknown, given: unknown, label: string): unknown {
    if (target instanceof Missing) return unlessFailed(target);

    const key = required(given);
    let value: unknown;
    if (isSequence(target) && isNumber(key) && !isFloat(key)) {
      value = (Array.isArray(target) ? target : [...target]).at(Number(key));
    } else if (isTable(target) ? isKey(key) : key === "grouper" || key === "list") {
      value = own(Object(target), String(key));
    } else if (isSequence(target) && key === "length") {
      refuse(`${label} is JavaScript`, "write | length");
    } else if (isKey(key) && own(methodsOf(this, target), String(key))) {
      refuse(`${label} is a method`, "add parentheses, or test the type with is string");
    }

    return value === undefined ? new Missing(label) : unlessFailed(value);
  }

  slice(target: unknown, bounds: unknown[]): unknown {
    return slice(target, bounds);
  }

  sign(operator: string, value: unknown): unknown {
    numberOf(value);
    return calculate("*", value, operator === "-" ? -1 : 1);
  }

  calculate(operator: string, left: unknown, right: unknown): unknown {
    if (operator === "~") return this.text(left) + this.text(right);
    if (operator === "%" && typeof left === "string") return formatPercent(this, left, right);
    return calculate(operator, left, right);
  }

  compare(operator: string, left: unknown, right: unknown): boolean {
    return compare(operator, left, right);
  }

  filter(name: string, [input, ...args]: unknown[]): unknown {
    if (name === "quote") return quoteForShell(this.text(input ?? ""));
    if (own(systemdFilters, name)) return this.systemdFilter(name, [input, ...args]);

    const filter =
      own(this.filters, name) ?? this.notFound("filter", name, { ...this.filters, ...systemdFilters });
    if (/^(d|default|ternary)$/.test(name)) return invoke(name, filter, unlessFailed(input), args);

    return invoke(name, filter, name === "length" ? input : this.inOrder(required(input)), args);
  }

  test(name: string, [input, ...args]: unknown[]): boolean {
    const test = own(this.tests, name) ?? this.notFound("test", name, this.tests);
    if (/^(iterable|sequence|callable)$/.test(name) && input instanceof Missing) throw input.error;
    return invoke(name, test, unlessFailed(input), args) === true;
  }

  callee(scope: Scope, name: string): unknown {
    return this.find(scope, name) ?? own(functions, name) ?? this.notFound("function", name, functions);
  }

  call(callee: unknown, args: unknown[]): unknown {
    if (typeof callee !== "function") refuse(`${kindOf(callee)} cannot be called`, "remove the parentheses");
    return callee(...args) ?? null;
  }

  method(given: unknown, key: unknown, args: unknown[]): unknown {
    const target = required(given);
    const name = stringOf(key);
    if (isTable(target) && typeof own(target, name) === "function") return this.call(target[name], args);

    const methods = methodsOf(this, target);
    const method =
      own(methods, name) ??
      refuse(
        `${kindOf(target)} has no method ${name}`,
        ["use a filter", ...Object.keys(methods).map((one) => `${one}()`)].join(", "),
      );

    if (name !== "get") this.inOrder(target);
    else required(args[0]);

    const result = invoke(name, method, target, args);
    bounded(target);
    return result ?? null;
  }

  assign(scope: Scope, target: Target, value: unknown): void {
    for (const [name, item] of this.bindings(scope, target, value)) {
      this.scopeToAssign(scope, name).names.set(name, item);
    }
  }

  within(scope: Scope, assignments: [Target, unknown][], body: Block): string {
    const names = new Map(assignments.flatMap(([target, value]) => this.bindings(scope, target, value)));
    return body({ names, parent: scope });
  }

  capture(scope: Scope, body: Block): string {
    return this.withoutPrinting(childScope(scope), body);
  }

  loop(
    scope: Scope,
    target: Target,
    source: unknown,
    condition: Expression | undefined,
    body: Block,
    otherwise: Block,
  ): string {
    const all = this.itemsFor(target, this.inOrder(source));
    this.iterations += all.length;
    expectIterations(this.iterations);

    const namesFor = (item: unknown): Map<string, unknown> => new Map(this.bindings(scope, target, item));
    const items = condition
      ? all.filter((item) => this.isTrue(condition({ names: namesFor(item), parent: scope })))
      : all;

    let previous = new Map<string, unknown>();
    if (items.length === 0) return otherwise({ ...childScope(scope), previous });

    const variablesAt = loopVariables(items);
    let output = "";
    for (const [index, item] of items.entries()) {
      const names = namesFor(item).set("loop", variablesAt(index));
      output = bounded(output + this.iterate({ names, parent: scope, previous }, body));
      previous = names;
    }

    return output;
  }

  macro(definition: Scope, parameters: [string, Expression?][], body: Block): unknown {
    return (...args: unknown[]): string => {
      const [positional, keywords] = splitArguments(args);
      const scope = childScope(definition);
      const names = [...parameters.map(([name]) => name).slice(positional.length), "caller"];

      if (
        positional.length > parameters.length ||
        [...keywords.keys()].some((name) => !names.includes(name))
      ) {
        refuse("the macro has no parameter for an argument", "declare the parameter, or remove the argument");
      }

      if (keywords.has("caller")) scope.names.set("caller", keywords.get("caller"));
      for (const [index, [name, fallback]] of parameters.entries()) {
        const value = index < positional.length ? positional[index] : keywords.get(name);
        if (value !== undefined) {
          scope.names.set(name, value);
        } else {
          scope.names.set(name, fallback ? fallback(scope) : new Missing(`the argument ${name}`));
        }
      }

      return this.withoutPrinting(scope, body);
    };
  }

  include(): never {
    return refuse("template not found", "a template cannot include, import or extend a file; use a macro");
  }

  /** Ansible prints none as nothing. */
  protected printNone(): string {
    return "";
  }

  protected find({ names, parent }: Scope, name: string): unknown {
    if (names.has(name)) return names.get(name);
    return parent ? this.find(parent, name) : own(this.host.values, name);
  }

  protected undefinedVariable(name: string): Missing {
    return new Missing(() => this.host.undefinedError(name));
  }

  /** The scope that `set` changes. */
  protected scopeToAssign(scope: Scope, _name: string): Scope {
    return scope;
  }

  protected iterate(scope: Scope, body: Block): string {
    return body(scope);
  }

  protected itemsFor(target: Target, source: unknown): unknown[] {
    const items = itemsOf(source);
    if (Array.isArray(target) && isTable(source) && items.length > 0) {
      refuse("a loop over a table visits only its keys", "write TABLE.items()");
    }

    return items;
  }

  protected systemdFilter(name: string, [input, option]: unknown[]): unknown {
    const word = (value: unknown): unknown => (isNumber(value) ? this.text(value) : required(value));
    return systemdFilters[name]?.(Array.isArray(input) ? input.map(word) : word(input), option);
  }

  /** The text of a macro counts towards the limit of the output only when it is printed. */
  protected withoutPrinting(scope: Scope, body: Block): string {
    const { printed } = this;
    const text = body(scope);
    this.printed = printed;
    return text;
  }

  /** Returns the names that an assignment sets. The key of a namespace is set at once. */
  private bindings(scope: Scope, target: Target, value: unknown): [string, unknown][] {
    if (typeof target === "string") {
      return [[target, value === undefined ? new Missing(target) : value]];
    }

    if (!Array.isArray(target)) {
      setKey(
        tableOf(
          this.find(scope, target.namespace) ??
            refuse(
              "only a variable or the key of a namespace can be set",
              "write {% set NAME = namespace() %} first",
            ),
        ),
        target.key,
        value,
      );

      return [];
    }

    const items = itemsOf(value);
    if (items.length !== target.length) {
      refuse(
        `${items.length} values are assigned to ${target.length} names`,
        "write one name for each value",
      );
    }

    return target.flatMap((one, index) => this.bindings(scope, one, items[index]));
  }

  /** JavaScript keeps neither the type of a key, nor the order of keys that are numbers. */
  private inOrder(value: unknown): unknown {
    if (isTable(value) && Object.keys(value).some((key) => /^(-?\d+(\.\d+)?|true|false)$/.test(key))) {
      this.host.warn(
        `line ${this.line}: keys that are numbers or booleans become text, and integers come first, in rising order; use a list if their type or order matters`,
      );
    }

    return value;
  }

  private notFound(kind: string, name: string, known: object): never {
    const meant = mostSimilar(name, Object.keys(known));
    return refuse(
      `${kind} not found: ${name}`,
      `${meant ? `did you mean ${meant}?` : "pass the result as a value;"} ${REFERENCE}`,
    );
  }
}
