// Many .j2 templates were written for Ansible, which adds filters and tests to Jinja2. This file implements those that
// unit templates commonly use.

import { isTable, type Settings } from "../template.ts";
import { type Builtin, type Builtins, type Dialect, invoke, own, splitArguments } from "./calls.ts";
import { substitute, toJson } from "./format.ts";
import { comparisons } from "./jinja.ts";
import { join, split } from "./methods.ts";
import { compare } from "./operators.ts";
import { random } from "./random.ts";
import {
  contains,
  integerOf,
  isEqual,
  isTrue,
  itemsOf,
  kindOf,
  pairsOf,
  refuse,
  required,
  stringOf,
  tableOf,
} from "./values.ts";

/** Translates a regular expression of Python, which is to be applied to the text. */
function patternOf(
  text: string,
  pattern: unknown,
  mode: string,
  ignoresCase: unknown,
  isMultiline: unknown,
): RegExp {
  const [prefix = "", inline = ""] = /^\(\?([ims]+)\)/.exec(stringOf(pattern)) ?? [];
  const flags = new Set(mode + inline + (isTrue(ignoresCase) ? "i" : "") + (isTrue(isMultiline) ? "m" : ""));

  for (const [sequence] of stringOf(pattern).matchAll(/\\./g)) {
    if (/(?![AZbBdDsSwWfnrtuvx])[a-zA-Z]/.test(sequence)) {
      refuse(`unknown escape ${sequence} in the pattern`, "double the backslash");
    }

    if (/[bw]/i.test(sequence) && /(?!\w)[\p{L}\p{N}]/u.test(text)) {
      refuse(`${sequence} works only with ASCII letters`, "list the characters, as in [a-z] or [^ ]");
    }
  }

  const translations = {
    "\\A": "(?<![^])",
    "\\Z": "(?![^])",
    "(?P<": "(?<",
    "{,": "{0,",
    $: flags.has("m") ? "$" : "(?=\\n?$)",
  };

  const source = stringOf(pattern)
    .slice(prefix.length)
    .replace(
      /\\.|\$|\(\?P<|\{,(?=\d+\})|\[\^?\]?(\\.|[^\\\]])*\]/g,
      (part) => own(translations, part) ?? part.replace(/(?<=^\[\^?)\]/, "\\]"),
    );

  try {
    return new RegExp(source, [...flags].join(""));
  } catch (error) {
    return refuse(
      (error as Error).message,
      "check the pattern; of the flags, (?i), (?m) and (?s) may begin it",
    );
  }
}

function groupOf(match: RegExpMatchArray, name: string): string | null {
  const groups = new Map(Object.entries([...match]).concat(Object.entries(match.groups ?? {})));
  if (!groups.has(name)) refuse(`the pattern has no group ${name}`, "put the part in parentheses");
  return groups.get(name) ?? null;
}

const expand = (replacement: string, match: RegExpMatchArray): string =>
  substitute(replacement, /\\(?:([1-9]\d?)|g<(\w+)>|[\\a-zA-Z0])/g, ([all, number, name = number]) => {
    if (name === undefined) {
      return (
        own({ "\\\\": "\\", "\\n": "\n", "\\t": "\t" }, all) ??
        refuse(`unknown escape ${all} in the replacement`, "double the backslash")
      );
    }

    return groupOf(match, name) ?? "";
  });

function search(text: string, args: unknown[]): unknown {
  const [[pattern, ...groups], keywords] = splitArguments(args);

  const find = (_: string, ignoresCase: unknown = false, isMultiline: unknown = false): unknown => {
    const match = patternOf(text, pattern, "", ignoresCase, isMultiline).exec(text);
    return (
      match &&
      (groups.length === 0
        ? match[0]
        : groups.map((one) => groupOf(match, stringOf(one).replace(/^\\(g<)?|>$/g, ""))))
    );
  };

  return invoke("regex_search", ["ignorecase multiline", find], text, [keywords]);
}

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

  return invoke(
    "combine",
    ["recursive", mergeAll],
    tables
      .flat()
      .filter((one) => required(one) !== null)
      .map(tableOf),
    [keywords],
  );
}

function comment(value: unknown, style: unknown = "plain", decoration: unknown = "# "): string {
  if (style !== "plain") refuse("a unit file has only plain comments", "write | comment");
  const lines = ["", ...stringOf(value).split("\n"), ""];
  return join(lines, `\n${stringOf(decoration)}`)
    .replace(/^/, () => stringOf(decoration))
    .replace(/ +$/gm, "");
}

const pythonTypes = {
  none: "NoneType",
  text: "str",
  "a boolean": "bool",
  "a decimal number": "float",
  "an integer": "int",
  "a tuple": "tuple",
  "a list": "list",
  "a table": "dict",
};

const distinct = (items: readonly unknown[]): unknown[] =>
  items.filter((item, index) => !contains(items.slice(0, index), item));

/** In a .j2 file, this is the filter `quote`. It writes an apostrophe as Ansible does, unlike the quoting of our own commands. */
export const quoteForShell = (text: string): string =>
  /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", `'"'"'`)}'`;

export const ansibleFilters = (dialect: Dialect): Builtins => ({
  basename: (path) => stringOf(path).replace(/.*\//s, ""),
  bool: (value) => {
    if (value === null) return null;
    return typeof value === "string" ? /^(yes|on|1|true)$/i.test(value) : isEqual(value, 1);
  },
  combine: ["*", combine],
  comment: ["style decoration", comment],
  dict2items: (table) => pairsOf(table).map(([key, value]) => ({ key, value })),
  difference: ["other", (list, other) => distinct(itemsOf(list)).filter((item) => !contains(other, item))],
  dirname: (path) =>
    stringOf(path)
      .replace(/[^/]*$/, "")
      .replace(/(?<=[^/])\/+$/, ""),
  extract: [
    "container morekeys",
    (key, container, more = null) =>
      [key, ...(more === null ? [] : [more].flat())].reduce(
        (target, one) => dialect.member(target, one, "the extracted item"),
        container,
      ),
  ],
  flatten: [
    "levels",
    (list, levels = null) =>
      itemsOf(list)
        .flat(levels === null ? Infinity : integerOf(levels))
        .filter((item) => !contains([null, "None", "null"], item)),
  ],
  intersect: ["other", (list, other) => distinct(itemsOf(list)).filter((item) => contains(other, item))],
  mandatory: ["msg", (value) => value],
  random: ["start step seed", random],
  regex_replace: [
    "pattern replacement ignorecase multiline",
    (value, pattern, replacement = "", ignoresCase = false, isMultiline = false) =>
      substitute(
        dialect.text(value),
        patternOf(dialect.text(value), pattern, "g", ignoresCase, isMultiline),
        (match) => expand(stringOf(replacement), match),
      ),
  ],
  regex_search: ["*", (value, ...args) => search(dialect.text(value), args)],
  split: ["sep maxsplit", (value, ...args) => split(stringOf(value), ...args)],
  ternary: [
    "true_val false_val none_val",
    (value, ifTrue, ifFalse, ifNone = null) => {
      if (value === null && ifNone !== null) return ifNone;
      return dialect.isTrue(value) ? ifTrue : ifFalse;
    },
  ],
  to_json: ["sort_keys", (value, isSorted = false) => toJson(value, isTrue(isSorted))],
  type_debug: (value) => own(pythonTypes, kindOf(value)) ?? "function",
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
      patternOf(dialect.text(value), pattern, flags, ignoresCase, isMultiline).test(dialect.text(value)),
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
