// The author of a .njk file may rely on the JavaScript semantics of nunjucks. This subclass of the runtime (runtime.ts)
// keeps those meanings, and refuses the results that make no sense.

import nunjucks from "nunjucks";
import { FlotillaError, hasCode } from "../../util/error.ts";
import { boundedCall, type Callable, lookUp, standardFunctions } from "../sandbox.ts";
import { isDecimal, isTable, textsIn, wasNull } from "../template.ts";
import { Keywords, own } from "./calls.ts";
import { methodsOf } from "./methods.ts";
import { isSequence } from "./operators.ts";
import { type Block, Runtime, type Scope, type Target } from "./runtime.ts";
import { isEqual, isNumber, kindOf, Missing, refuse, required } from "./values.ts";

const environment = new nunjucks.Environment([], { autoescape: false, throwOnUndefined: true });
const standard = environment as unknown as Record<"filters" | "tests", Record<string, Callable>>;
const functions = standardFunctions(environment);

/** The filters and tests whose results in nunjucks are reasonable, but not always those of Jinja2. */
const keptFilters =
  /^(center|dictsort|e|escape|float|forceescape|groupby|indent|int|list|round|title|truncate|urlencode)$/;

const keptTests = /^(iterable|lower|number|upper)$/;

const isNumeric = (value: unknown): boolean => typeof value === "string" && Number.isFinite(Number(value));
const isScalar = (value: unknown): boolean => typeof value === "string" || isNumber(value);

/** A .njk file has one type of number, and one of text. */
const unboxed = (value: unknown): unknown =>
  value instanceof Number || value instanceof String ? value.valueOf() : value;

const withStandardKeywords = (argument: unknown): unknown =>
  argument instanceof Keywords ? { ...Object.fromEntries(argument), __keywords: true } : argument;

/** Returns the result or the error. An exceeded limit is thrown. */
function attempt(work: () => unknown): unknown {
  try {
    return unboxed(work());
  } catch (error) {
    if (hasCode(error, "template-limit")) throw error;
    return error;
  }
}

/** Whether JavaScript has failed, or has made something up in place of an error. */
function isNonsense(result: unknown, args: readonly unknown[]): boolean {
  if (typeof result === "number") return !Number.isFinite(result);
  if (typeof result !== "string") return result instanceof Error;

  const words = result.match(/undefined|NaN|\[native code|\[object \w+/g) ?? [];
  return words.some((word) => !textsIn(args).join().toLowerCase().includes(word.toLowerCase()));
}

function compareLoosely(operator: string, left: unknown, right: unknown): boolean {
  if (operator === "in") return String(right).includes(String(left));
  // biome-ignore lint/suspicious/noDoubleEquals: this is the comparison of nunjucks
  if (/^[=!]=$/.test(operator)) return (left == right) === (operator === "==");

  const [low, high] = (operator.startsWith("<") ? [left, right] : [right, left]) as [number, number];
  return operator.endsWith("=") ? low <= high : low < high;
}

export class NunjucksRuntime extends Runtime {
  override run(line: number, method: keyof Runtime, operands: unknown[]): unknown {
    return unboxed(super.run(line, method, operands));
  }

  override text(given: unknown): string {
    const value = unboxed(required(given));
    if (value === null) return this.printNone();

    if (isTable(value) || (typeof value === "string" && value.includes("[object Object]"))) {
      refuse(
        "a table cannot be printed",
        "print one of its keys, or use {% for key, value in TABLE.items() %}",
      );
    }

    if (typeof value === "boolean" || Number.isFinite(value) || value instanceof RegExp) return String(value);
    if (!Array.isArray(value)) return super.text(value);

    return value.map((item) => this.text(this.optional(item) ?? "")).join();
  }

  override optional(value: unknown): unknown {
    return value instanceof Missing ? value.leniency.substitute : value;
  }

  /** JavaScript's methods cannot handle a Missing. */
  override list(items: unknown[]): unknown[] {
    return items.map((item) => this.optional(item));
  }

  override table(pairs: unknown[][]): unknown {
    return super.table(pairs.map((pair) => this.list(pair)));
  }

  override member(given: unknown, name: unknown, label: string): unknown {
    if (given instanceof Missing && given.leniency.substitute !== "") return given;

    const target = required(given);
    const key = this.optional(name);
    const value =
      isSequence(target) && isNumber(key) ? super.member(target, key, label) : lookUp(target, key);
    if (value !== undefined && !(value instanceof Missing)) return value;

    return new Missing(label, wasNull(target, String(key)) ? { substitute: null } : {});
  }

  override sign(operator: string, value: unknown): unknown {
    return super.sign(operator, isNumeric(value) ? Number(value) : required(value));
  }

  override calculate(operator: string, ...operands: [unknown, unknown]): unknown {
    const [left, right] = operands.map(required);
    if (operator === "~" || (isNumber(left) && isNumber(right))) {
      return super.calculate(operator, left, right);
    }

    if (operator === "+" && (typeof left === "string") !== (typeof right === "string")) {
      // "80" + 1 would be 801.
      if ([left, right].some(isNumber) && [left, right].every((one) => isDecimal(String(one)))) {
        refuse(
          `+ would join ${kindOf(left)} and ${kindOf(right)} as text`,
          "write ~ to join, or | int and parentheses to add",
        );
      }

      return this.text(left) + this.text(right);
    }

    // Spaces are repeated, although JavaScript reads them as 0.
    const areNumbers = [left, right].every(
      (one) => isNumber(one) || (isNumeric(one) && !/^\s+$/.test(String(one))),
    );
    if (operator === "+" || !areNumbers) return super.calculate(operator, left, right);

    return super.calculate(operator, Number(left), Number(right));
  }

  override compare(operator: string, ...operands: [unknown, unknown]): boolean {
    const [left, right] = this.list(operands);
    if (operator === "in" && right === undefined) required(operands[1]);

    const result = (): boolean => super.compare(operator, left, right);
    const isStrict = operator.length === 3;

    if (operator === "in" ? typeof right !== "string" : [left, right].every((one) => one instanceof Object)) {
      return result();
    }

    return isStrict ? (left === right) === (operator === "===") : compareLoosely(operator, left, right);
  }

  override filter(name: string, args: unknown[]): unknown {
    if (name === "quote") return this.systemdFilter(name, args);

    const [input, option] = args;

    // An item of a list or a group of a match can be undefined.
    if (input === undefined) {
      return this.filter(name, [new Missing("an item"), ...args.slice(1)]);
    }

    const result = (): unknown => super.filter(name, args);
    const filter = own(standard.filters, name);

    // nunjucks ignores most named arguments, and the tests of selectattr.
    if (
      !filter ||
      (args.at(-1) instanceof Keywords && !/^(int|sort)$/.test(name)) ||
      /^(select|reject)attr$/.test(name)
    ) {
      return result();
    }

    const original = (): unknown =>
      boundedCall(name, args, () =>
        filter.apply({ env: environment }, this.list(args).map(withStandardKeywords)),
      );

    if (!own(this.filters, name) || option instanceof RegExp) return this.checked(name, args, original);

    // `text | int | default(1)` has been the way to handle text that is no number.
    if (/^(int|float)$/.test(name) && typeof input !== "boolean" && attempt(original) === undefined) {
      if (input instanceof Missing && input.leniency.substitute === undefined) return input;
      return new Missing("the number", { substitute: 0 });
    }

    return this.reconcile(args, result, original, keptFilters.test(name) && typeof input !== "boolean");
  }

  override test(name: string, given: unknown[]): boolean {
    if (/^(un)?defined$/.test(name)) {
      return super.test(name, [given[0] === undefined ? this.omitted() : given[0]]);
    }

    const args = this.list(given);
    const test = own(standard.tests, name);
    const result = (): boolean => super.test(name, args);
    if (!test) return result();
    if (!own(this.tests, name)) return test(...args) === true;

    return this.reconcile(args, result, () => test(...args), keptTests.test(name)) === true;
  }

  override callee(scope: Scope, name: string): unknown {
    const original = functions.get(name);
    if (!original || this.find(scope, name) !== undefined) return super.callee(scope, name);

    return (...args: unknown[]): unknown => {
      if (name === "range" && !args.map(required).every((one) => isNumber(one) || isNumeric(one))) {
        refuse("range needs numbers", "check its arguments");
      }

      return original(...this.list(args));
    };
  }

  override method(given: unknown, key: unknown, args: unknown[]): unknown {
    const target = required(given);
    const name = String(key);
    const method = lookUp(target, name);
    const result = (): unknown => super.method(target, name, args);

    // JavaScript's split() splits nothing, and its pop(0) ignores the index.
    const isPython = name === (args.length === 0 ? "split" : "pop") || args.at(-1) instanceof Keywords;
    if (typeof method !== "function" || isPython) return result();

    const original = (): unknown => method(...this.list(args));
    const isShared =
      typeof target === "string" &&
      own(methodsOf(this, target), name) &&
      args.every(isScalar) &&
      args[0] !== "";

    return isShared
      ? this.reconcile([target, args], result, original, true)
      : this.checked(name, [target, ...args], original);
  }

  /** `{% set a, b = 0 %}` gives each name the whole value. */
  override assign(scope: Scope, target: Target, value: unknown): void {
    if (!Array.isArray(target) || Array.isArray(value)) super.assign(scope, target, value);
    else for (const one of target) super.assign(scope, one, value);
  }

  /** What the body sets outlasts it. */
  override capture(scope: Scope, body: Block): string {
    return this.withoutPrinting(scope, body);
  }

  protected override printNone(): never {
    return refuse("none cannot be printed", 'add | default("", true), or test the value with is none');
  }

  protected override undefinedVariable(name: string): Missing {
    if (wasNull(this.host.values, name)) return new Missing(name, { substitute: null });
    if (!this.host.isOptional(name)) throw this.host.undefinedError(name);
    return super.undefinedVariable(name);
  }

  protected override scopeToAssign(scope: Scope, name: string): Scope {
    let holder = scope;
    while (!holder.names.has(name) && holder.previous && holder.parent) holder = holder.parent;
    return holder.names.has(name) ? holder : scope;
  }

  /** What an iteration sets is visible in the next. */
  protected override iterate(scope: Scope, body: Block): string {
    scope.previous?.forEach((value, name) => {
      if (!scope.names.has(name)) scope.names.set(name, value);
    });

    return body(scope);
  }

  protected override itemsFor(target: Target, given: unknown): unknown[] {
    const source = this.optional(given) || [];
    if (Array.isArray(target) && isTable(source)) return Object.entries(source);
    if (!isNumber(source)) return super.itemsFor(target, source);

    return refuse(`a loop over ${kindOf(source)} does nothing`, "write range(COUNT) or [VALUE]");
  }

  /** Runs a filter or method that Jinja2 lacks. */
  private checked(name: string, args: unknown[], original: () => unknown): unknown {
    const result = attempt(original);
    if (!isNonsense(result, args)) {
      return result === undefined ? new Missing(`the result of ${name}`) : result;
    }

    return refuse(
      `${name} does not work with ${args.map(kindOf).join(" and ")}`,
      "check its arguments, and convert them with | string or | int",
    );
  }

  /** Returns the result of nunjucks if it makes sense, and is either preferred or the only one. */
  private reconcile(
    args: unknown[],
    ofJinja: () => unknown,
    ofNunjucks: () => unknown,
    isPreferred: boolean,
  ): unknown {
    const result = attempt(ofJinja);
    const hasFailed = result instanceof Error;
    const original = hasFailed || isPreferred ? attempt(ofNunjucks) : undefined;

    // A later `default` or test can handle the lack of a result.
    if (original === undefined && result instanceof FlotillaError) return new Missing(() => result);

    if (original === undefined || isNonsense(original, args)) {
      if (hasFailed) throw result;
      return result;
    }

    if (!hasFailed && (isEqual(result, original) || JSON.stringify(result) === JSON.stringify(original))) {
      return result;
    }

    return original;
  }
}
