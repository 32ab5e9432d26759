// Jinja2's built-in filters and tests, with the results that they have in Python. Each is an entry of a table: a
// function, or a pair of its parameters' names and a function, if it takes arguments by name. runtime.ts looks them up,
// and values.ts has the operations on Python's types.

import { bounded, expectSize, sizeOf } from "../sandbox.ts";
import { isTable } from "../template.ts";
import { type Builtin, type Builtins, type Dialect, invoke, Keywords, splitArguments } from "./calls.ts";
import { escapeInJson, formatPercent, substitute, toFixed, toJson } from "./format.ts";
import { capitalize, isLower, isUpper, join, replace, strip, widthOf } from "./methods.ts";
import { calculate, isSequence } from "./operators.ts";
import {
  float,
  integer,
  integerOf,
  isEqual,
  isFloat,
  isNumber,
  isTrue,
  itemsOf,
  Missing,
  numberOf,
  order,
  pairsOf,
  refuse,
  required,
  stringOf,
  tuple,
} from "./values.ts";

function readNumber(value: unknown): number | undefined {
  if (isNumber(value)) return Number(value);
  const text = typeof value === "string" ? value.trim().replace(/(?<=\d)_(?=\d)/g, "") : "";
  return /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i.test(text) ? Number(text) : undefined;
}

function toInteger(value: unknown, fallback: unknown = 0, base: unknown = 10): unknown {
  const radix = integerOf(base) || refuse("the base is zero", "specify a base, such as 8 or 16");
  const prefix = { 2: "0b", 8: "0o", 16: "0x" }[radix] ?? "";
  const [, sign, digits] =
    new RegExp(`^\\s*([-+]?)(?:${prefix})?(\\w+)\\s*$`, "i").exec(
      typeof value === "string" ? value.replace(/(?<=[^\W_])_(?=[^\W_])/g, "") : "",
    ) ?? [];

  const isInBase = digits && [...digits].every((digit) => Number.parseInt(digit, 36) < radix);
  const number = isInBase ? Number.parseInt(sign + digits, radix) : readNumber(value);
  return number === undefined ? fallback : integer(Math.trunc(number));
}

function round(value: unknown, precision: unknown = 0, method: unknown = "common"): unknown {
  const digits = integerOf(precision);
  if (method === "ceil" || method === "floor") {
    return float(integer(Math[method](numberOf(value) * 10 ** digits)) / 10 ** digits);
  }

  if (method !== "common") refuse("unknown method of rounding", "specify common, ceil or floor");
  const rounded = Number(toFixed(numberOf(value), digits));
  return isFloat(value) ? float(rounded) : rounded;
}

function center(text: string, width: number): string {
  const margin = Math.max(0, width - [...text].length);
  const before = Math.floor(margin / 2) + (margin & width & 1);
  return " ".repeat(before) + text + " ".repeat(margin - before);
}

function indent(value: unknown, width: unknown = 4, first: unknown = false, blank: unknown = false): string {
  const prefix = typeof width === "string" ? width : " ".repeat(widthOf(width));
  return (
    (isTrue(first) ? prefix : "") +
    substitute(stringOf(value), isTrue(blank) ? /\n/g : /\n(?=.)/g, () => `\n${prefix}`)
  );
}

function truncate(
  value: unknown,
  length: unknown = 255,
  cutsWords: unknown = false,
  end: unknown = "...",
  leeway: unknown = 5,
): unknown {
  if (itemsOf(value).length <= integerOf(length) + integerOf(leeway)) return value;
  const kept = [...stringOf(value)].slice(0, Math.max(0, integerOf(length) - stringOf(end).length)).join("");
  return (isTrue(cutsWords) ? kept : kept.replace(/ [^ ]*$/, "")) + end;
}

const countOf = (value: unknown): number =>
  widthOf(value) || refuse("the count is not positive", "specify 1 or more");

function batch(value: unknown, count: unknown, filler: unknown = null): unknown[][] {
  const items = itemsOf(value);
  const size = countOf(count);
  while (filler !== null && items.length % size !== 0) items.push(filler);
  return Array.from({ length: Math.ceil(items.length / size) }, () => items.splice(0, size));
}

function columns(value: unknown, count: unknown, filler: unknown = null): unknown[][] {
  const items = itemsOf(value);
  const length = countOf(count);
  const size = Math.floor(items.length / length);
  const longer = items.length % length;

  return Array.from({ length }, (_, index) =>
    index < longer
      ? items.splice(0, size + 1)
      : [...items.splice(0, size), ...(filler === null ? [] : [filler])],
  );
}

const entities: Readonly<Record<string, string>> = {
  "&": "amp",
  "<": "lt",
  ">": "gt",
  '"': "#34",
  "'": "#39",
};

const firstOf = (items: readonly unknown[]): unknown =>
  items.length > 0 ? items[0] : new Missing("an item of an empty list");

function textFilters(dialect: Dialect): Builtins {
  const text = (value: unknown): string => dialect.text(value);

  const escapeHtml = (value: unknown): string =>
    text(value).replace(/[&<>"']/g, (one) => `&${entities[one]};`);

  const encode = (value: unknown): string =>
    encodeURIComponent(text(value)).replace(
      /[!'()*]/g,
      (one) => `%${one.charCodeAt(0).toString(16).toUpperCase()}`,
    );

  return {
    capitalize: (value) => capitalize(text(value)),
    center: ["width", (value, width = 80) => center(text(value), widthOf(width))],
    e: escapeHtml,
    escape: escapeHtml,
    forceescape: escapeHtml,
    format: [
      "*",
      (value, ...args) =>
        formatPercent(
          dialect,
          text(value),
          args[0] instanceof Keywords ? Object.fromEntries(args[0]) : tuple(args),
        ),
    ],
    indent: ["width first blank", indent],
    lower: (value) => text(value).toLowerCase(),
    replace: [
      "old new count",
      (value, old, fresh, count = null) => replace(text(value), text(old), text(fresh), count),
    ],
    safe: text,
    string: text,
    title: (value) => text(value).replace(/[^-\s({[<]+/g, capitalize),
    tojson: (value) => escapeInJson(toJson(value, true), /[<>&']/g),
    trim: ["chars", (value, characters = null) => strip(text(value), characters)],
    truncate: ["length killwords end leeway", truncate],
    upper: (value) => text(value).toUpperCase(),
    urlencode: (value) => {
      if (!isTable(value) && !Array.isArray(value)) return encode(value).replaceAll("%2F", "/");

      const pairs = isTable(value) ? pairsOf(value) : value.map(itemsOf);
      if (pairs.some(({ length }) => length !== 2)) {
        refuse("urlencode needs text, a table or pairs", 'write map("urlencode")');
      }

      return pairs
        .map((pair) => pair.map(encode).join("="))
        .join("&")
        .replaceAll("%20", "+");
    },
    wordcount: (value) => text(value).match(/[\p{L}\p{N}_]+/gu)?.length ?? 0,
  };
}

/** Returns the function that reads an attribute such as `db.port` from an item. */
const pickerOf =
  (dialect: Dialect) =>
  (item: unknown, path: unknown, fallback: unknown = null): unknown => {
    const keys = path === null ? [] : dialect.text(path).split(".");
    const value = keys.reduce(
      (part, key) => dialect.member(part, /^-?\d+$/.test(key) ? Number(key) : key, `the key ${path}`),
      item,
    );

    return value instanceof Missing ? (fallback ?? value) : value;
  };

const fold = (key: unknown, hasCase: unknown): unknown =>
  typeof key === "string" && !isTrue(hasCase) ? key.toLowerCase() : required(key);

const sortBy = (value: unknown, isReversed: unknown, keyOf: (item: unknown) => unknown): unknown[] =>
  itemsOf(value).sort((one, other) => order(keyOf(one), keyOf(other)) * (isTrue(isReversed) ? -1 : 1));

const groupsOf = (value: unknown, keyOf: (item: unknown) => unknown): unknown[][] => {
  const groups: { key: unknown; items: unknown[] }[] = [];
  for (const item of itemsOf(value)) {
    const key = keyOf(item);
    const group = groups.find((one) => isEqual(one.key, key));
    if (group) group.items.push(item);
    else groups.push({ key, items: [item] });
  }

  return groups.map(({ items }) => items);
};

function sortingFilters(dialect: Dialect): Builtins {
  const pick = pickerOf(dialect);

  const sort = (
    value: unknown,
    isReversed: unknown = false,
    hasCase: unknown = false,
    paths: unknown = null,
  ): unknown[] =>
    sortBy(value, isReversed, (item) =>
      (typeof paths === "string" ? paths.split(",") : [paths]).map((path) => fold(pick(item, path), hasCase)),
    );

  return {
    dictsort: [
      "case_sensitive by reverse",
      (value, hasCase = false, by = "key", isReversed = false) => {
        if (by !== "key" && by !== "value") refuse("unknown order for dictsort", "specify key or value");
        return sort(pairsOf(value), isReversed, hasCase, by === "key" ? 0 : 1);
      },
    ],
    groupby: [
      "attribute default case_sensitive",
      (value, path, fallback = null, hasCase = false) => {
        const keyOf = (item: unknown): unknown => fold(pick(item, path, fallback), hasCase);
        return groupsOf(sortBy(value, false, keyOf), keyOf).map((list) => {
          const grouper = pick(list[0], path, fallback);
          return Object.defineProperties(tuple([grouper, list]), {
            grouper: { value: grouper },
            list: { value: list },
          });
        });
      },
    ],
    max: [
      "case_sensitive attribute",
      (value, hasCase = false, path = null) => firstOf(sort(value, true, hasCase, path)),
    ],
    min: [
      "case_sensitive attribute",
      (value, hasCase = false, path = null) => firstOf(sort(value, false, hasCase, path)),
    ],
    sort: ["reverse case_sensitive attribute", sort],
    unique: [
      "case_sensitive attribute",
      (value, hasCase = false, path = null) =>
        groupsOf(value, (item) => fold(pick(item, path), hasCase)).map(firstOf),
    ],
  };
}

function listFilters(dialect: Dialect): Builtins {
  const pick = pickerOf(dialect);

  const select = (isKept: boolean, value: unknown, path: unknown, [name, ...args]: unknown[]): unknown[] =>
    (isTrue(value) ? itemsOf(value) : []).filter(
      (item) => dialect.test(stringOf(name ?? "truthy"), [pick(item, path), ...args]) === isKept,
    );

  const map = (value: unknown, ...args: unknown[]): unknown[] => {
    const [[name]] = splitArguments(args);
    let size = 0;
    return (isTrue(value) ? itemsOf(value) : []).map((item) => {
      const result =
        name === undefined
          ? invoke("map", ["attribute default", pick], item, args)
          : dialect.filter(stringOf(name), [item, ...args.slice(1)]);
      size += sizeOf(result);
      expectSize(size);
      return result;
    });
  };

  return {
    batch: ["linecount fill_with", batch],
    count: (value) => itemsOf(value).length,
    first: (value) => firstOf(itemsOf(value)),
    items: pairsOf,
    join: [
      "d attribute",
      (value, separator = "", path = null) =>
        join(
          itemsOf(value).map((item) => dialect.text(pick(item, path))),
          dialect.text(separator),
        ),
    ],
    last: (value) => firstOf(itemsOf(value).slice(-1)),
    length: (value) => itemsOf(value).length,
    list: itemsOf,
    map: ["*", map],
    reject: ["*", (value, ...args) => select(false, value, null, args)],
    rejectattr: ["*", (value, path, ...args) => select(false, value, path, args)],
    reverse: (value) =>
      typeof value === "string" ? [...value].reverse().join("") : itemsOf(value).reverse(),
    select: ["*", (value, ...args) => select(true, value, null, args)],
    selectattr: ["*", (value, path, ...args) => select(true, value, path, args)],
    slice: ["slices fill_with", columns],
    sum: [
      "attribute start",
      (value, path = null, start = 0) =>
        itemsOf(value).reduce((sum, item) => bounded(calculate("+", sum, pick(item, path))), start),
    ],
  };
}

const withDefault: Builtin = [
  "default_value boolean",
  (value, fallback = "", ifFalse = false) =>
    value instanceof Missing || (isTrue(ifFalse) && !isTrue(value)) ? fallback : value,
];

export const jinjaFilters = (dialect: Dialect): Builtins => ({
  ...textFilters(dialect),
  ...sortingFilters(dialect),
  ...listFilters(dialect),
  abs: (value) => (isFloat(value) ? float : integer)(Math.abs(numberOf(value))),
  d: withDefault,
  default: withDefault,
  float: [
    "default",
    (value, fallback = float(0)) => {
      const isInfinite = typeof value === "string" && /^[-+]?(inf|infinity|nan)$/i.test(value.trim());
      const number = isInfinite ? Infinity : readNumber(value);
      return number === undefined ? fallback : float(number);
    },
  ],
  int: ["default base", toInteger],
  round: ["precision method", round],
});

/** The tests that stand for operators. */
export const comparisons: Readonly<Record<string, string>> = {
  ...Object.fromEntries(["==", "!=", "<", "<=", ">", ">=", "in"].map((operator) => [operator, operator])),
  eq: "===",
  equalto: "===",
  ne: "!==",
  lt: "<",
  lessthan: "<",
  le: "<=",
  gt: ">",
  greaterthan: ">",
  ge: ">=",
};

export function jinjaTests(dialect: Dialect): Builtins {
  const hasRemainder = (value: unknown, divisor: unknown, rest: number): boolean =>
    isEqual(calculate("%", value, divisor), rest);

  const isIterable = (value: unknown): boolean => isSequence(value) || isTable(value);
  const operators = Object.entries(comparisons).map(([name, operator]): [string, Builtin] => [
    name,
    ["other", (value, other) => dialect.compare(operator, value, other)],
  ]);

  return {
    ...Object.fromEntries(operators),
    boolean: (value) => typeof value === "boolean",
    callable: (value) => typeof value === "function",
    defined: (value) => !(value instanceof Missing),
    divisibleby: ["num", (value, divisor) => hasRemainder(value, divisor, 0)],
    even: (value) => hasRemainder(value, 2, 0),
    false: (value) => value === false,
    float: isFloat,
    integer: Number.isInteger,
    iterable: isIterable,
    lower: (value) => isLower(dialect.text(value)),
    mapping: isTable,
    none: (value) => value === null,
    number: isNumber,
    odd: (value) => hasRemainder(value, 2, 1),
    sameas: ["other", (value, other) => value === other],
    sequence: isIterable,
    string: (value) => typeof value === "string",
    true: (value) => value === true,
    undefined: (value) => value instanceof Missing,
    upper: (value) => isUpper(dialect.text(value)),
  };
}
