// The scheduler compares some lists of a unit with each other, or with those of every other unit. Unlike a check, it
// cannot be interrupted, so this file limits those lists in new definitions.

import { FlotillaError } from "../../../util/error.ts";
import { hooksOf } from "../../feature.ts";
import type { Unit } from "../../unit/unit.ts";

const ITEMS_MAX = 2_000;
const PATTERN_CHARACTERS_MAX = 8_000;

/** @throws FlotillaError `unit-file-too-large` */
export function refuseLongLists(unit: Unit): void {
  const expect = (count: number, limit: number, items: string): void => {
    if (count <= limit) return;

    throw new FlotillaError(
      "unit-file-too-large",
      `${unit.name} has ${count} ${items}, and the limit is ${limit}`,
      {
        at: unit.name,
        hint: "nothing was changed; shorten the list, or divide it among several units",
      },
    );
  };

  const { conflicts, replaces } = unit.fleet;
  const patterns = [...conflicts, ...replaces].join("");
  expect(patterns.length, PATTERN_CHARACTERS_MAX, "characters in Conflicts= or Replaces=");

  for (const hooks of hooksOf("requests")) {
    for (const [items, list] of Object.entries(hooks.listsOf?.(unit) ?? {}))
      expect(list.length, ITEMS_MAX, items);
  }

  expect(unit.claims.length, ITEMS_MAX, "ports and addresses");
  expect(unit.mountsFor.length, ITEMS_MAX, "paths in RequiresMountsFor= or implied by other options");
}
