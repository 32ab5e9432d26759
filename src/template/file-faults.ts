// A values file can be valid, and still not give the template what its author has written: a key is misspelt, a number
// loses digits, or nothing expands a tag. This file finds such values. Its messages quote none, which may be a password.

import { isTypoOf, mostSimilar } from "../util/similar.ts";
import { hasTag } from "./expansion.ts";
import { isJinjaFile } from "./file-name.ts";
import { taggedTextsIn } from "./file-values.ts";
import { inexactNumbers } from "./numbers.ts";
import { type Settings, type Template, textsIn } from "./template.ts";

/** What one values file contributes. */
export interface Layer {
  readonly file: string;
  readonly values: Settings;
  /** With strings in place of inexact numbers. */
  readonly quoted: Settings;
  /** Its path in the program, if it is a shipped hook. */
  readonly hook?: string;
}

interface Context {
  readonly template: Template;
  readonly isShipped: boolean;
  /** Other templates that the file may serve too. */
  readonly siblings: readonly Template[];
  /** The names that the rendering reads. */
  readonly used: readonly string[];
  /** The settings from every source. */
  readonly all: Settings;
  /** The text of each `{{ }}`. */
  readonly printed: ReadonlyMap<string, number>;
}

export const isYaml = (file: string): boolean => /\.ya?ml$/i.test(file);

export const findFileFaults = (layer: Layer, context: Context): string[] =>
  Object.keys(layer.values).flatMap((name) =>
    context.used.includes(name)
      ? [...findLostDigits(name, layer, context), ...findUnexpandedTags(name, layer, context)]
      : findMisspelling(name, layer, context),
  );

/** A file may serve several templates, so host is no misspelling of port, nor port2 of port. A role has many similar names. */
function findMisspelling(
  name: string,
  { file, values }: Layer,
  { template, isShipped, siblings, used }: Context,
): string[] {
  if (isJinjaFile(template.source)) return [];

  const word = name.toLowerCase().replaceAll("-", "_");
  const isNumbered = (other: string): boolean =>
    word !== other && word.replace(/\d/g, "") === other.replace(/\d/g, "");

  // The kind of a backup is no misspelling of bind, but database is one of databases.
  const isOfSibling = siblings.some(({ parameters }) => Object.hasOwn(parameters, name));
  const isOtherWord = (other: string): boolean =>
    isOfSibling && !other.startsWith(word) && !word.startsWith(other);
  const unset = used.filter((one) => !Object.hasOwn(values, one) && !isNumbered(one) && !isOtherWord(one));

  const meant =
    unset.find((one) => one.toLowerCase() === word || (word.length > 2 && isTypoOf(word, one))) ??
    (isShipped && word.length > 5 ? mostSimilar(word, unset) : undefined);

  return meant
    ? [
        `the template does not use ${name} from ${file}; did you mean ${meant}? If the key is for another template, set ${meant} too, or use a file for each`,
      ]
    : [];
}

/** A version such as 1.10 matters where it is printed, and not in a product. A .j2 file prints it as Ansible does. */
function findLostDigits(
  name: string,
  { file, values, quoted }: Layer,
  { template, all, printed }: Context,
): string[] {
  if (isJinjaFile(template.source)) return [];

  const keepsSpelling = template.parameters[name]?.type !== "number";
  const isPrinted = (number: number): boolean =>
    [...printed.keys()].some((output) =>
      new RegExp(`(?<!\\d)${String(number).replace(/[.+]/g, "\\$&")}(?!\\d)`).test(output),
    );

  return inexactNumbers(name, values[name], quoted[name], all[name])
    .filter(
      ([, number]) => Math.abs(number) > Number.MAX_SAFE_INTEGER || (keepsSpelling && isPrinted(number)),
    )
    .map(
      ([key]) =>
        `the number ${key} in ${file} would not be printed as it is written; put it in quotes to keep its digits`,
    );
}

function findUnexpandedTags(name: string, { file, values }: Layer, { template, all }: Context): string[] {
  const isJinja = isJinjaFile(template.source);
  if (isJinja === isYaml(file)) return [];

  const textsOf = (value: unknown): string[] =>
    isJinja ? textsIn(value) : taggedTextsIn(value).map(({ text }) => text);
  return textsOf(values[name]).some((text) => hasTag(text) && textsOf(all[name]).includes(text))
    ? [
        `the tags in ${name} from ${file} would not be expanded, which needs a YAML file and a .j2 template; to keep them as text, write !unsafe before the value in YAML, or use --set`,
      ]
    : [];
}
