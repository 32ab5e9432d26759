// nunjucks compiles a template to JavaScript, and by itself would let it run any code, for any time. This file confines
// it: a template cannot reach JavaScript, and its size, iterations and CPU time are limited.

import type nunjucks from "nunjucks";
import { FlotillaError } from "../util/error.ts";
import { withinCpuTime } from "../util/time-limit.ts";

/** In characters, for the output and for each intermediate value. No unit file may be larger. */
const SIZE_MAX = 256 * 1024;

/** For all loops of a template together. */
const ITERATIONS_MAX = 100_000;
const CPU_MS_MAX = 3_000;

const exceeded = (limit: string): FlotillaError =>
  new FlotillaError("template-limit", `the template exceeds the limit of ${limit}`, {
    hint: "use smaller loops and values, or pass the result as a value",
  });

/** Returns the value. @throws FlotillaError `template-limit` if it is too large */
export function bounded<Value>(value: Value): Value {
  expectSize(sizeOf(value));
  return value;
}

export function expectIterations(count: number): void {
  if (count > ITERATIONS_MAX) throw exceeded(`${ITERATIONS_MAX} loop iterations`);
}

export function expectSize(size: number): void {
  if (size > SIZE_MAX) throw exceeded(`${SIZE_MAX / 1024} KiB of text`);
}

export function sizeOf(value: unknown): number {
  if (typeof value === "string" || value instanceof String) return value.length;
  if (typeof value !== "object" || value === null) return 1;

  const items: readonly unknown[] = Array.isArray(value) ? value : Object.entries(value).flat();
  return items.reduce((sum: number, item) => sum + (sizeOf(item) || 1), 0);
}

/** Limits a filter, or a method whose first argument is its target. */
export const boundedCall = (name: string, args: readonly unknown[], call: () => unknown): unknown => {
  expectSize(growthOf(name, args.map(bounded)));
  return bounded(call());
};

/** These operations can allocate far more than their arguments hold, so their growth is estimated before they run. */
function growthOf(name: string, [input, first, second]: readonly unknown[]): number {
  switch (name) {
    case "batch":
    case "slice":
    case "center":
    case "padEnd":
    case "padStart":
      return Number(first);
    case "repeat":
      return sizeOf(input) * Number(first);
    case "indent":
      return String(input).split("\n").length * Number(first);
    case "join":
      return Array.isArray(input) ? (input.length - 1) * sizeOf(first) : 0;
    case "replace":
    case "replaceAll":
      return (
        (String(input).split(first instanceof RegExp ? first : String(first)).length - 1) * sizeOf(second)
      );
    default:
      return 0;
  }
}

/** The functions that nunjucks gives to every template, within the limits. */
export function standardFunctions(environment: nunjucks.Environment): ReadonlyMap<string, Callable> {
  const [range, cycler, joiner] = ["range", "cycler", "joiner"].map((name) => environment.getGlobal(name));

  const boundedRange: Callable = (...args) => {
    const numbers = args.map(Number);
    const [start = 0, stop = 0, step] = numbers;
    expectIterations(Math.abs((stop - start) / (step || 1)));
    return range(...numbers);
  };

  return new Map(Object.entries({ range: boundedRange, cycler, joiner }));
}

/** Runs a function without side effects, and interrupts it even inside a regular expression. @throws FlotillaError `template-limit` */
export const withTimeLimit = <Result>(work: () => Result): Result =>
  withinCpuTime(CPU_MS_MAX, work, () => exceeded(`${CPU_MS_MAX / 1000} s of CPU time`));

export type Callable = (...args: unknown[]) => unknown;

const prototypes: readonly object[] = [String, Number, Boolean, Array, RegExp].map(
  ({ prototype }) => prototype,
);

/** Returns an own property, or a standard method of a plain value. `constructor` would lead to arbitrary JavaScript. */
export function lookUp(target: unknown, key: unknown): unknown {
  if (target === null || target === undefined || typeof target === "function") return undefined;

  const name = String(key);
  const holder = Object(target);
  if (Object.hasOwn(holder, name)) {
    return typeof holder[name] === "function" ? holder[name].bind(holder) : holder[name];
  }

  const isStandard = name === "hasOwnProperty" || prototypes.some((one) => Object.hasOwn(one, name));
  return isStandard && name !== "constructor" && typeof holder[name] === "function"
    ? (...args: unknown[]) => boundedCall(name, [target, ...args], () => holder[name](...args))
    : undefined;
}
