// Templates follow the rules of Jinja2, and so those of Python, for truth, equality, order and missing values. This
// file implements them on JavaScript's values. A float without a fraction is a Number object, so that 2.0 differs from
// 2.

import { FlotillaError } from "../../util/error.ts";
import { isTable } from "../template.ts";

export function refuse(message: string, hint?: string): never {
  throw new FlotillaError("template-render", message, { hint });
}

interface Leniency {
  /** What it counts as, except for `default` and `is defined`. */
  readonly substitute?: unknown;
}

/** A variable, key or item that does not exist. Its fields are private, so that no template can read them. */
export class Missing {
  readonly #cause: string | (() => FlotillaError);
  readonly #leniency: Leniency;

  constructor(cause: string | (() => FlotillaError), leniency: Leniency = {}) {
    this.#cause = cause;
    this.#leniency = leniency;
  }

  get leniency(): Leniency {
    return this.#leniency;
  }

  get error(): FlotillaError {
    if (typeof this.#cause !== "string") return this.#cause();

    return new FlotillaError("template-key-undefined", `${this.#cause} does not exist`, {
      hint: "check the spelling; if it is optional, add | default(VALUE), or test it with is defined",
    });
  }
}

/** A value of a file that could not be computed. Even `default` and `is defined` report its error. */
export class Failed extends Missing {}

export function unlessFailed(value: unknown): unknown {
  if (value instanceof Failed) throw value.error;
  return value;
}

/** Returns the value. @throws FlotillaError if it is missing */
export function required(value: unknown): unknown {
  if (!(value instanceof Missing)) return value ?? null;
  if (value.leniency.substitute === undefined) throw value.error;
  return value.leniency.substitute;
}

const tuples = new WeakSet<object>();

export function tuple(items: unknown[]): unknown[] {
  tuples.add(items);
  return items;
}

export const isTuple = (value: unknown): value is unknown[] => tuples.has(value as object);

export const isFloat = (value: unknown): boolean =>
  value instanceof Number || (typeof value === "number" && !Number.isInteger(value));

export const isNumber = (value: unknown): boolean =>
  typeof value === "number" || typeof value === "boolean" || value instanceof Number;

export function float(value: number): unknown {
  if (!Number.isFinite(value)) refuse("the result is not a finite number", "check the operands");
  return Number.isInteger(value) ? Object(value) : value;
}

/** Adding 0 removes the sign of -0. */
export const integer = (value: number): number =>
  Number.isSafeInteger(value)
    ? value + 0
    : refuse("the number is too large to be exact", "write it as text, in quotes");

export function kindOf(given: unknown): string {
  const value = required(given);
  if (value === null) return "none";
  if (typeof value === "string") return "text";
  if (typeof value === "boolean") return "a boolean";
  if (isNumber(value)) return isFloat(value) ? "a decimal number" : "an integer";
  if (Array.isArray(value)) return isTuple(value) ? "a tuple" : "a list";

  return isTable(value) ? "a table" : "a function";
}

const mismatch = (expected: string, value: unknown, hint: string): never =>
  refuse(`expected ${expected}, but got ${kindOf(value)}`, hint);

export const numberOf = (value: unknown): number =>
  isNumber(value) ? Number(value) : mismatch("a number", value, "convert it with | int or | float");

export const integerOf = (value: unknown): number =>
  isNumber(value) && !isFloat(value) ? Number(value) : mismatch("an integer", value, "convert it with | int");

export const stringOf = (value: unknown): string =>
  typeof value === "string" ? value : mismatch("text", value, "convert it with | string");

export const tableOf = (value: unknown): Readonly<Record<string, unknown>> =>
  isTable(value) ? value : mismatch("a table", value, "tables come from a file for --values");

export const pairsOf = (value: unknown): unknown[][] => Object.entries(tableOf(value)).map(tuple);

/** What a loop visits, as a new list. */
export function itemsOf(given: unknown): unknown[] {
  const value = required(given);
  if (Symbol.iterator in Object(value)) return [...(value as Iterable<unknown>)];

  return isTable(value)
    ? Object.keys(value)
    : mismatch("a list", value, "write [VALUE] for one item, or add | default([], true)");
}

/** Unlike an assignment, this treats `__proto__` as any other key. */
export function setKey(table: object, key: string, value: unknown): void {
  Object.defineProperty(table, key, { value, enumerable: true, writable: true, configurable: true });
}

export function isTrue(given: unknown): boolean {
  const value = required(given);
  if (Array.isArray(value) || isTable(value)) return Object.keys(value).length > 0;
  return Boolean(isNumber(value) ? Number(value) : value);
}

export function isEqual(left: unknown, right: unknown): boolean {
  if (typeof left === "string" && typeof right === "string") return left === right;
  if (isNumber(left) && isNumber(right)) return Number(left) === Number(right);
  if (kindOf(left) !== kindOf(right)) return false;

  const other = Object(right);
  if (Array.isArray(left)) {
    return left.length === other.length && left.every((item, index) => isEqual(item, other[index]));
  }

  if (!isTable(left)) return left === right;

  return (
    Object.keys(left).length === Object.keys(other).length &&
    Object.entries(left).every(([key, item]) => Object.hasOwn(other, key) && isEqual(item, other[key]))
  );
}

/** Negative if `left` comes first. */
export function order(left: unknown, right: unknown): number {
  if (isNumber(left) && isNumber(right)) return Number(left) - Number(right);
  if (typeof left === "string" && typeof right === "string") {
    return Buffer.compare(Buffer.from(left), Buffer.from(right));
  }

  if (!Array.isArray(left) || !Array.isArray(right) || isTuple(left) !== isTuple(right)) {
    refuse(
      `cannot compare ${kindOf(left)} with ${kindOf(right)}`,
      "convert one of them with | int or | string",
    );
  }

  const index = left.slice(0, right.length).findIndex((item, at) => !isEqual(item, right[at]));
  return index < 0 ? left.length - right.length : order(left[index], right[index]);
}

export function contains(container: unknown, item: unknown): boolean {
  if (typeof container === "string") return container.includes(stringOf(item));

  // The keys of a table are text, even those that YAML gave as numbers.
  const sought = isTable(container) && typeof item === "number" ? String(item) : item;
  return itemsOf(container).some((one) => isEqual(one, sought));
}
