// The filters and tests of Ansible that unit templates commonly use.

import { isTable, type Settings } from "../template.ts";
import { type Builtin, type Builtins, type Dialect, invoke, own, splitArguments } from "./calls.ts";
import { substitute, toJson } from "./format.ts";
import { comparisons } from "./jinja.ts";
import { join, split } from "./methods.ts";
import { compare } from "./operators.ts";
import {
  contains,
  integerOf,
  isEqual,
  isTrue,
  itemsOf,
  pairsOf,
  refuse,
  stringOf,
  tableOf,
} from "./values.ts";

/** Translates a regular expression of Python. */
function patternOf(pattern: unknown, flags: string, ignoresCase: unknown, isMultiline: unknown): RegExp {
  const translations = {
    "\\A": "(?<![^])",
    "\\Z": "(?![^])",
    "(?P<": "(?<",
    "{,": "{0,",
    "[]": "[\\]",
    "[^]": "[^\\]",
  };
  const source = stringOf(pattern).replace(
    /\\.|\(\?P<|\{,(?=\d+\})|\[\^?\]/g,
    (part) => own(translations, part) ?? part,
  );
  return new RegExp(source, flags + (isTrue(ignoresCase) ? "i" : "") + (isTrue(isMultiline) ? "m" : ""));
}

const expand = (replacement: string, match: RegExpMatchArray): string =>
  substitute(replacement, /\\(?:([1-9]\d?)|g<(\w+)>|[\\a-zA-Z0])/g, ([all, number, name = number]) => {
    if (name === undefined)
      return (
        own({ "\\\\": "\\", "\\n": "\n", "\\t": "\t" }, all) ??
        refuse(`unknown escape ${all} in the replacement`, "double the backslash")
      );
    const groups = new Map(Object.entries({ ...[...match], ...match.groups }));
    return groups.has(name)
      ? String(groups.get(name) ?? "")
      : refuse(`the pattern has no group ${name}`, "put the part in parentheses");
  });

function merge(base: Settings, other: Settings, isRecursive: boolean): Settings {
  const entries = Object.entries(other).map(([key, value]) => {
    const before = own(base, key);
    return [key, isRecursive && isTable(before) && isTable(value) ? merge(before, value, true) : value];
  });
  return { ...base, ...Object.fromEntries(entries) };
}

function combine(...args: unknown[]): unknown {
  const [tables, keywords] = splitArguments(args);
  const mergeAll = (all: Settings[], isRecursive: unknown = false): Settings =>
    all.reduce((base, other) => merge(base, other, isTrue(isRecursive)), {});
  return invoke("combine", ["recursive", mergeAll], tables.flat().map(tableOf), [keywords]);
}

function comment(value: unknown, style: unknown = "plain", decoration: unknown = "# "): string {
  if (style !== "plain") refuse("a unit file has only plain comments", "write | comment");
  const lines = ["", ...stringOf(value).split("\n"), ""];
  return join(lines, `\n${stringOf(decoration)}`)
    .replace(/^/, () => stringOf(decoration))
    .replace(/ +$/gm, "");
}

const distinct = (items: readonly unknown[]): unknown[] =>
  items.filter((item, index) => !contains(items.slice(0, index), item));

/** In a .j2 file, this is the filter `quote`. */
export const quoteForShell = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'"'"'`)}'`;

export const ansibleFilters = (dialect: Dialect): Builtins => ({
  basename: (path) => stringOf(path).replace(/.*\//s, ""),
  bool: (value) => (typeof value === "string" ? /^(yes|on|1|true)$/i.test(value) : isEqual(value, 1)),
  combine: ["*", combine],
  comment: ["style decoration", comment],
  dict2items: (table) => pairsOf(table).map(([key, value]) => ({ key, value })),
  difference: ["other", (list, other) => distinct(itemsOf(list)).filter((item) => !contains(other, item))],
  dirname: (path) =>
    stringOf(path)
      .replace(/[^/]*$/, "")
      .replace(/(?<=[^/])\/+$/, ""),
  flatten: [
    "levels",
    (list, levels = null) =>
      itemsOf(list)
        .flat(levels === null ? Infinity : integerOf(levels))
        .filter((item) => !contains([null, "None", "null"], item)),
  ],
  intersect: ["other", (list, other) => distinct(itemsOf(list)).filter((item) => contains(other, item))],
  mandatory: ["msg", (value) => value],
  regex_replace: [
    "pattern replacement ignorecase multiline",
    (value, pattern, replacement = "", ignoresCase = false, isMultiline = false) =>
      substitute(dialect.text(value), patternOf(pattern, "g", ignoresCase, isMultiline), (match) =>
        expand(stringOf(replacement), match),
      ),
  ],
  regex_search: [
    "pattern",
    (value, pattern) => patternOf(pattern, "", false, false).exec(dialect.text(value))?.[0] ?? null,
  ],
  split: ["sep maxsplit", (value, ...args) => split(stringOf(value), ...args)],
  ternary: [
    "true_val false_val none_val",
    (value, ifTrue, ifFalse, ifNone = null) => {
      if (value === null && ifNone !== null) return ifNone;
      return dialect.isTrue(value) ? ifTrue : ifFalse;
    },
  ],
  to_json: ["sort_keys", (value, isSorted = false) => toJson(value, isTrue(isSorted))],
  union: ["other", (list, other) => distinct([...itemsOf(list), ...itemsOf(other)])],
});

export function ansibleTests(dialect: Dialect): Builtins {
  const partsOf = (version: unknown): unknown[] =>
    (dialect.text(version) || refuse("the version is empty", "specify a version, such as 1.2"))
      .split(/(\d+|[a-z]+)|\./)
      .filter(Boolean)
      .map((part) => (/^\d/.test(part) ? Number(part) : part));
  const version: Builtin = [
    "version operator",
    (value, other, name = "eq") => {
      const operator = own({ ...comparisons, "=": "==", "<>": "!=" }, stringOf(name));
      return compare(
        operator ?? refuse("unknown operator for version", "specify ==, !=, <, <=, > or >="),
        partsOf(value),
        partsOf(other),
      );
    },
  ];
  const matching = (flags: string): Builtin => [
    "pattern ignorecase multiline",
    (value, pattern, ignoresCase = false, isMultiline = false) =>
      patternOf(pattern, flags, ignoresCase, isMultiline).test(dialect.text(value)),
  ];
  return {
    all: (list) => itemsOf(list).every(isTrue),
    any: (list) => itemsOf(list).some(isTrue),
    contains: ["value", contains],
    falsy: (value) => !isTrue(value),
    match: matching("y"),
    regex: matching(""),
    search: matching(""),
    truthy: isTrue,
    version,
    version_compare: version,
  };
}
