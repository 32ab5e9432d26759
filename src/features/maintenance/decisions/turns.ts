// A drain moves several groups at the same time. This file decides which groups must go in turn instead, because moving
// them together would keep a service down for longer.

import { awaitedBy } from "../../../core/leader/awaited-units.ts";
import type { View } from "../../../core/schedule/view.ts";
import { templateOf } from "../../../core/unit/name.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { specOf } from "../../datasets/decisions/spec.ts";

/** The units on `machine` that stay until the groups of the `moving` units have arrived, including those groups. */
export function unitsThatFollow(view: View, machine: string, moving: readonly string[]): ReadonlySet<string> {
  const { catalog } = view;
  const away = new Set(moving.flatMap(catalog.group));
  const awaited = new Set([...away].flatMap((unit) => startsAfter(view, unit)));
  const templates = new Set([...away].flatMap((unit) => (isPart(unit) ? [] : (templateOf(unit) ?? []))));
  const isCopying = [...away].some((unit) => isRestoredByCopying(view, unit));

  const mustFollow = (unit: string): boolean =>
    away.has(unit) ||
    awaited.has(unit) ||
    startsAfter(view, unit).some((other) => away.has(other)) ||
    templates.has(templateOf(unit) ?? "") ||
    (isCopying && isRestoredByCopying(view, unit));

  const groups = new Set([...view.placedOn(machine)].filter(mustFollow).map(catalog.group));
  return new Set([...groups].flat());
}

const startsAfter = (view: View, unit: string): string[] => [
  ...awaitedBy(view, unit),
  ...view.catalog.predecessors(unit),
];

/** Such a service is down while all its data are written. Two restores would share the disk's speed and its free space. */
function isRestoredByCopying({ catalog }: View, unit: string): boolean {
  const { protection, standby, standbyRepository } = specOf(catalog, unit);
  return protection === "snapshots" && (!standby || standbyRepository !== undefined);
}
