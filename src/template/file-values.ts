// Values of a YAML file that are not final. They cause an error only if a template reads them.

import { FlotillaError } from "../util/error.ts";
import { isTable, type Settings } from "./template.ts";

/** Text with tags, which is expanded for a .j2 template. */
export class TaggedText {
  readonly text: string;
  /** Its file and line. */
  readonly at: string;

  constructor(text: string, at: string) {
    this.text = text;
    this.at = at;
  }
}

/** Copies lists and tables, and converts everything else in them. */
export function mapLeaves(value: unknown, convert: (leaf: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map((item) => mapLeaves(item, convert));
  if (!isTable(value)) return convert(value);
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, mapLeaves(item, convert)]));
}

export const copyOf = <Value>(value: Value): Value => mapLeaves(value, (leaf) => leaf) as Value;

export const leavesOf = (value: unknown): unknown[] =>
  Array.isArray(value) || isTable(value) ? Object.values(value).flatMap(leavesOf) : [value];

export const taggedTextsIn = (value: unknown): TaggedText[] =>
  leavesOf(value).filter((leaf) => leaf instanceof TaggedText);

/** The values with their tags as text. @throws FlotillaError that stands in place of an unreadable value */
export const withoutExpansion = (settings: Settings): Settings =>
  mapLeaves(settings, (leaf) => {
    if (leaf instanceof FlotillaError) throw leaf;
    return leaf instanceof TaggedText ? leaf.text : leaf;
  }) as Settings;
