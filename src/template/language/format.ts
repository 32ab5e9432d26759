// A template must print a value as Jinja2 would. This file implements Python's ways to turn values into text: `repr`,
// JSON, the operator `%` and `str.format`.

import { bounded, expectSize } from "../sandbox.ts";
import { isDecimal, isTable } from "../template.ts";
import { type Dialect, own, splitArguments } from "./calls.ts";
import {
  integer,
  integerOf,
  isFloat,
  isNumber,
  isTuple,
  Missing,
  numberOf,
  order,
  refuse,
  required,
  tableOf,
} from "./values.ts";

const isNegative = (number: number): boolean => number < 0 || Object.is(number, -0);

const hex = (character: string, width: number): string =>
  Number(character.codePointAt(0)).toString(16).padStart(width, "0");

function floatText(number: number): string {
  if (!Number.isFinite(number)) refuse("the value is not a finite number", "put it in quotes");
  if (isNegative(number)) return `-${floatText(-number)}`;
  if (number >= 1e16 || (number > 0 && number < 1e-4)) {
    return number.toExponential().replace(/(?<=e.)\d$/, "0$&");
  }

  return Number.isInteger(number) ? `${number}.0` : String(number);
}

function quoted(text: string): string {
  const mark = text.includes("'") && !text.includes('"') ? '"' : "'";
  const escaped = text.replace(/(?! )[\\\p{C}\p{Z}]/gu, (one) => {
    if ("\\\n\r\t".includes(one)) return JSON.stringify(one).slice(1, -1);
    return one <= "\xff" ? `\\x${hex(one, 2)}` : `\\u${hex(one, 4)}`;
  });

  return mark + escaped.replaceAll(mark, `\\${mark}`) + mark;
}

/** Python's `repr`. */
export function represent(value: unknown): string {
  if (value instanceof Missing) throw value.error;
  if (value === null) return "None";
  if (typeof value === "string") return quoted(value);
  if (typeof value === "boolean") return value ? "True" : "False";
  if (isNumber(value)) return isFloat(value) ? floatText(Number(value)) : String(integer(Number(value)));
  if (isTuple(value)) return `(${value.map(represent).join(", ")}${value.length === 1 ? "," : ""})`;
  if (Array.isArray(value)) return `[${value.map(represent).join(", ")}]`;

  if (!isTable(value)) refuse("a function cannot be printed", "call it, as in NAME()");
  return `{${Object.entries(value)
    .map((pair) => pair.map(represent).join(": "))
    .join(", ")}}`;
}

export const escapeInJson = (json: string, pattern: RegExp): string =>
  json.replace(pattern, (one) => `\\u${hex(one, 4)}`);

export function toJson(value: unknown, isSorted: boolean): string {
  const convert = (item: unknown): string => toJson(item, isSorted);
  if (typeof value === "string") return escapeInJson(JSON.stringify(value), /[^ -~]/g);
  if (Array.isArray(value)) return `[${value.map(convert).join(", ")}]`;
  if (!isTable(value)) return value === null ? "null" : represent(value).toLowerCase();

  const keys = isSorted ? Object.keys(value).sort(order) : Object.keys(value);
  return `{${keys.map((key) => `${convert(key)}: ${convert(value[key])}`).join(", ")}}`;
}

/** Like `toFixed`, but a tie goes to the even digit. */
export function toFixed(number: number, digits: number): string {
  if (digits < 0 || digits > 50 || Math.abs(number) >= 1e21) {
    refuse("cannot round to this precision", "specify 0 to 50 digits");
  }

  if (isNegative(number)) return `-${toFixed(-number, digits)}`;

  const exact = number.toFixed(100);
  const kept = exact.slice(0, digits - 100).replace(/\.$/, "");
  return /^50*$/.test(exact.slice(digits - 100)) && /[02468]$/.test(kept) ? kept : number.toFixed(digits);
}

const radixes: Readonly<Record<string, number>> = { d: 10, i: 10, o: 8, x: 16, X: 16 };

function convert(dialect: Dialect, value: unknown, specification: string): string {
  const [, flags = "", width, precision, type = ""] =
    /^([-+ 0]*)(\d*)(?:\.(\d+)(?=[sf]))?([srdioxXf])$/.exec(specification) ??
    refuse(
      "the format is not supported",
      "use s, d, f, o or x, as in %03d or %.2f, and %% for a percent sign",
    );
  expectSize(Number(width));

  const pad = (text: string): string =>
    flags.includes("-") ? text.padEnd(Number(width)) : text.padStart(Number(width));

  if (type === "r") return pad(represent(value));
  if (type === "s") return pad(dialect.text(value).slice(0, Number(precision ?? Infinity)));

  // --set gives a number as text.
  const given = typeof value === "string" && isDecimal(value) ? Number(value) : numberOf(value);
  const number = type === "f" ? given : integer(radixes[type] === 10 ? Math.trunc(given) : integerOf(given));
  const sign = isNegative(number) ? "-" : (["+", " "].find((one) => flags.includes(one)) ?? "");

  const digits =
    type === "f"
      ? toFixed(Math.abs(number), Number(precision ?? 6))
      : Math.abs(number).toString(radixes[type]);

  const zeros = flags.includes("0") && !flags.includes("-") ? Number(width) - sign.length : 0;
  return pad(sign + (type === "X" ? digits.toUpperCase() : digits).padStart(zeros, "0"));
}

/** Like `replace`, but stops as soon as the result is too large. */
export function substitute(
  text: string,
  pattern: RegExp,
  replace: (match: RegExpMatchArray) => string,
): string {
  let result = "";
  let copied = 0;
  for (const match of text.matchAll(pattern)) {
    result = bounded(result + text.slice(copied, match.index) + replace(match));
    copied = match.index + match[0].length;
  }

  return result + text.slice(copied);
}

const present = (value: unknown): unknown =>
  value === undefined ? required(new Missing("a value for the format")) : value;

/** `format % values` */
export function formatPercent(dialect: Dialect, format: string, values: unknown): string {
  const rest = isTuple(values) ? [...values] : [values];
  const result = substitute(format, /%(?:\((\w+)\))?([-+ .\d]*.?)/g, ([all, key, specification = ""]) =>
    all === "%%"
      ? "%"
      : convert(dialect, present(key ? own(tableOf(values), key) : rest.shift()), specification),
  );

  if (rest.length > 0 && !isTable(values)) {
    refuse(
      "the format does not use all values",
      "write one %s for each; for a remainder, convert the text with | int",
    );
  }

  return result;
}

/** `format.format(args)` */
export function formatBraces(dialect: Dialect, format: string, args: readonly unknown[]): string {
  const [positional, keywords] = splitArguments(args);
  let next = 0;
  return substitute(
    format,
    /\{\{|\}\}|\{(\w*)(?::(\d*(?:\.\d+)?[dfoxX]))?\}|[{}]/g,
    ([all, key, specification = "s"]) => {
      if (all.length === 1) {
        refuse("the format is not supported", 'use {}, {NAME} or {:03d}, or write "%-5s" % VALUE');
      }

      if (key === undefined) return all.charAt(0);

      return convert(
        dialect,
        present(/^\d*$/.test(key) ? positional[Number(key || next++)] : keywords.get(key)),
        specification,
      );
    },
  );
}
