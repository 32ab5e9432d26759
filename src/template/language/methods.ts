// A Jinja2 template can call Python's methods, as in `name.split(",")`. This file implements the common ones of text,
// lists and tables.

import { expectSize } from "../sandbox.ts";
import { isTable, type Settings } from "../template.ts";
import { type Builtins, type Dialect, splitArguments } from "./calls.ts";
import { formatBraces, substitute } from "./format.ts";
import { integerOf, isEqual, isTuple, itemsOf, pairsOf, refuse, setKey, stringOf } from "./values.ts";

export const escapePattern = (text: string): string => text.replace(/[\\^$.*+?()[\]{}|]/g, "\\$&");

export const capitalize = (text: string): string =>
  text.charAt(0).toUpperCase() + text.slice(1).toLowerCase();

export const isLower = (text: string): boolean => text === text.toLowerCase() && text !== text.toUpperCase();
export const isUpper = (text: string): boolean => text === text.toUpperCase() && text !== text.toLowerCase();
const reversed = (text: string): string => [...text].reverse().join("");
const alternatives = (value: unknown): string[] => (isTuple(value) ? value : [value]).map(stringOf);

const found = (index: number): number =>
  index < 0 ? refuse("the item does not exist", "test for it with in") : index;

export function strip(text: string, characters: unknown, side?: "start" | "end"): string {
  const all = [...text];

  const isKept = (one: string): boolean =>
    characters === null ? /\S/.test(one) : !stringOf(characters).includes(one);

  if (!all.some(isKept)) return "";

  return all
    .slice(
      side === "end" ? 0 : all.findIndex(isKept),
      side === "start" ? undefined : all.findLastIndex(isKept) + 1,
    )
    .join("");
}

export function split(text: string, separator: unknown = null, limit: unknown = -1): string[] {
  if (separator === "") refuse("the separator is empty", "use | list for the characters");

  const pieces =
    separator === null
      ? text.trimStart().split(/(\s+)/)
      : text.split(new RegExp(`(${escapePattern(stringOf(separator))})`));

  const rest = integerOf(limit) < 0 ? [] : pieces.splice(2 * integerOf(limit));
  const parts = pieces.filter((_, index) => index % 2 === 0).concat(rest.length > 0 ? rest.join("") : []);
  return parts.filter((part) => separator !== null || part !== "");
}

export function replace(text: string, old: unknown, fresh: unknown, count: unknown = null): string {
  let remaining = integerOf(count ?? -1);
  return substitute(text, new RegExp(escapePattern(stringOf(old)), "gu"), ([all]) => {
    if (remaining === 0) return all;
    remaining--;
    return stringOf(fresh);
  });
}

export function join(texts: readonly string[], separator: string): string {
  expectSize((texts.length - 1) * separator.length);
  return texts.join(separator);
}

/** An integer that determines the size of a result. */
export function widthOf(value: unknown): number {
  expectSize(integerOf(value));
  return Math.max(0, integerOf(value));
}

/** Python's `dict(...)`. */
export function createTable(...args: unknown[]): Record<string, unknown> {
  const [[base = []], keywords] = splitArguments(args);
  const pairs = isTable(base) ? pairsOf(base) : itemsOf(base).map(itemsOf);
  return Object.fromEntries([...pairs, ...keywords].map(([key, value]) => [stringOf(key), value]));
}

const ofText = (dialect: Dialect): Builtins<string> => ({
  capitalize,
  count: ["sub", (text, part) => split(text, stringOf(part)).length - 1],
  endswith: ["suffix", (text, suffix) => alternatives(suffix).some((one) => text.endsWith(one))],
  find: ["sub", (text, part) => text.indexOf(stringOf(part))],
  format: ["*", (text, ...args) => formatBraces(dialect, text, args)],
  index: ["sub", (text, part) => found(text.indexOf(stringOf(part)))],
  isdigit: (text) => /^\p{Nd}+$/u.test(text),
  join: ["items", (text, items) => join(itemsOf(items).map(stringOf), text)],
  lower: (text) => text.toLowerCase(),
  lstrip: ["chars", (text, characters = null) => strip(text, characters, "start")],
  replace: ["old new count", replace],
  rsplit: [
    "sep maxsplit",
    (text, separator = null, limit = -1) =>
      split(reversed(text), separator && reversed(stringOf(separator)), limit)
        .map(reversed)
        .reverse(),
  ],
  rstrip: ["chars", (text, characters = null) => strip(text, characters, "end")],
  split: ["sep maxsplit", split],
  splitlines: (text) => (text === "" ? [] : text.replace(/\r?\n$/, "").split(/\r?\n/)),
  startswith: ["prefix", (text, prefix) => alternatives(prefix).some((one) => text.startsWith(one))],
  strip: ["chars", (text, characters = null) => strip(text, characters)],
  title: (text) => text.replace(/\p{L}+/gu, capitalize),
  upper: (text) => text.toUpperCase(),
  zfill: [
    "width",
    (text, width) =>
      text.replace(/^[-+]?/, (sign) => sign.padEnd(widthOf(width) - text.length + sign.length, "0")),
  ],
});

const ofLists: Builtins<unknown[]> = {
  append: ["item", (list, item) => void list.push(item)],
  count: ["item", (list, item) => list.filter((one) => isEqual(one, item)).length],
  extend: ["items", (list, items) => void list.push(...itemsOf(items))],
  index: ["item", (list, item) => found(list.findIndex((one) => isEqual(one, item)))],
  insert: ["index item", (list, index, item) => void list.splice(integerOf(index), 0, item)],
  pop: ["index", (list, index = -1) => list.splice(found([...list.keys()].at(integerOf(index)) ?? -1), 1)[0]],
};

const ofTables: Builtins<Settings> = {
  get: [
    "key default",
    (table, key, fallback = null) => (isKey(key) && Object.hasOwn(table, key) ? table[key] : fallback),
  ],
  items: pairsOf,
  keys: Object.keys,
  update: [
    "*",
    (table, ...args) => {
      for (const [key, value] of Object.entries(createTable(...args))) setKey(table, key, value);
    },
  ],
  values: Object.values,
};

export const isKey = (key: unknown): key is string | number =>
  typeof key === "string" || typeof key === "number";

export function methodsOf(dialect: Dialect, target: unknown): Builtins {
  if (typeof target === "string") return ofText(dialect) as Builtins;
  if (Array.isArray(target)) return ofLists as Builtins;
  return isTable(target) ? (ofTables as Builtins) : {};
}
