// The size of a request is limited, so that no request can delay lease renewals. This file has the limits, and splits a
// long list of units into requests that fit.

import type { SubmitRequest } from "./unit.ts";

/** Most units that one request may name or carry. */
export const UNITS_PER_REQUEST_MAX = 1_000;

/** Half of the longest request body, because JSON makes text longer. */
const CHARACTERS_MAX = 16 * 2 ** 20;

/** Splits items into parts that each fit into one request, in the same order. */
export function inParts<Item>(items: readonly Item[], lengthOf: (item: Item) => number): Item[][] {
  const parts: Item[][] = [];
  let length = 0;
  for (const item of items) {
    const more = lengthOf(item);
    const last = parts.at(-1);
    const isFull =
      last === undefined || last.length >= UNITS_PER_REQUEST_MAX || length + more > CHARACTERS_MAX;

    if (isFull) parts.push([item]);
    else last.push(item);

    length = isFull ? more : length + more;
  }

  return parts;
}

type GivenUnit = Pick<SubmitRequest["units"][number], "text"> & {
  readonly files?: readonly { readonly text: string }[] | undefined;
};

export const unitsInParts = <Unit extends GivenUnit>(units: readonly Unit[]): Unit[][] =>
  inParts(units, ({ text, files = [] }) =>
    files.reduce((length, file) => length + file.text.length, text.length),
  );

/** The most lines of a log that one request returns. */
export const LOG_LINES_MAX = 100_000;
