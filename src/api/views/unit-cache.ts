// Building the views of thousands of units for every listing would take the leader too long. This file caches each
// unit's view and its JSON until the unit may have changed, and writes long answers in time slices. It also hides
// likely secrets in unit files from callers who may not see them.

import type { Leader } from "../../core/leader/leader.ts";
import type { InPieces } from "../../core/schedule/draft.ts";
import { type Entry, parseUnitFile } from "../../core/unit/file.ts";
import { isSecretSetting, keyIn, maskArguments } from "../../core/unit/secrets.ts";
import { withoutUrlCredentials } from "../../util/error.ts";
import type { UnitView } from "../contract/unit.ts";
import { isKnownUnit } from "../routes/leading.ts";
import { textOf, viewUnit } from "./unit.ts";

const HIDDEN = "(hidden: requires a token)";

/** The value of an option, for callers that may not see secrets. */
export const hideValue = (key: string, value: string): string =>
  isSecretSetting(key) ? HIDDEN : withoutUrlCredentials(maskArguments(value));

/** A unit file, for callers that may not see secrets. */
export const hideValues = (text: string): string =>
  parseUnitFile(text, "unit file").entries.map(hideEntry).join("");

function hideEntry(entry: Entry): string {
  const key = entry.kind === "assignment" ? entry.key : keyIn(entry.text);
  if (!isSecretSetting(key)) return hideValue(key, entry.text);
  return `${entry.kind === "comment" ? "#" : ""}${key}=${HIDDEN}\n`;
}

/** Converts the view of a unit to the form that an answer needs. It runs once for each view. */
export type Form = (view: UnitView, leader: Leader) => unknown;

interface CachedUnit {
  readonly stamp: number;
  readonly view: UnitView;
  readonly texts: Map<Form, string>;
}

interface Cache {
  readonly units: Map<string, CachedUnit>;
  names: { readonly stirred: number; readonly sorted: readonly string[] };
  /** The list of all units in each form, and the stamp of the cluster when it was made. */
  readonly lists: Map<Form, { readonly stamp: number; readonly text: Buffer }>;
}

const caches = new WeakMap<Leader, Cache>();

function cacheOf(leader: Leader): Cache {
  const known = caches.get(leader);
  if (known) return known;

  const fresh: Cache = { units: new Map(), names: { stirred: -1, sorted: [] }, lists: new Map() };
  caches.set(leader, fresh);
  return fresh;
}

/** Whether the view changes only with the state. A view with a remaining time changes with the clock, and is not cached. */
const isCacheable = ({ pending, movingTo }: UnitView): boolean => pending === null && movingTo === null;

/** As viewUnit, but cached until the unit may have changed. */
export const cachedUnitView = (leader: Leader, name: string): UnitView | undefined =>
  cached(leader, name)?.view;

function cached(leader: Leader, name: string): CachedUnit | undefined {
  const { units } = cacheOf(leader);
  const stamp = leader.watchers.stamp(name);
  const known = units.get(name);
  if (known?.stamp === stamp) return known;

  const view = viewUnit(leader, name);
  const fresh = view && { stamp, view, texts: new Map<Form, string>() };
  if (fresh && isCacheable(fresh.view)) units.set(name, fresh);
  else units.delete(name);

  return fresh;
}

/** A unit as JSON, in this form; undefined: there is no such unit. */
export function writeUnit(leader: Leader, name: string, form: Form): string | undefined {
  const entry = cached(leader, name);
  if (!entry) return undefined;

  const known = entry.texts.get(form);
  if (known !== undefined) return known;

  const text = JSON.stringify(form(entry.view, leader));
  entry.texts.set(form, text);
  return text;
}

/** The names of every unit, and of destroyed ones that are still stopping. */
export function unitNames(leader: Leader): readonly string[] {
  const cache = cacheOf(leader);
  const stirred = leader.watchers.stirred();
  if (cache.names.stirred !== stirred) {
    const { units, placements, loose } = leader.view.state;
    const unplaced = [...loose.values()].flat().filter((name) => isKnownUnit(leader, name));
    const all = new Set([...units.keys(), ...placements.keys(), ...unplaced]);
    for (const name of cache.units.keys()) if (!all.has(name)) cache.units.delete(name);
    cache.names = { stirred, sorted: [...all].sort() };
  }

  return cache.names.sorted;
}

/** The answer with every unit: `{"revision": N, "units": [...]}`. */
export function* writeUnits(leader: Leader, form: Form = unchanged): InPieces<Buffer> {
  const cache = cacheOf(leader);
  const stamp = leader.watchers.stamp();
  const known = cache.lists.get(form);
  if (known?.stamp === stamp) return known.text;

  const names = unitNames(leader);
  const written = yield* unitsText(leader, names, form);
  const meanwhile = cache.lists.get(form);
  if (meanwhile?.stamp === stamp) return meanwhile.text;

  const text = Buffer.from(written);
  cache.lists.set(form, { stamp, text });

  // A list with remaining times is cached for this turn of the event loop only: such times change with the clock.
  if (!names.every((name) => cache.units.has(name))) setImmediate(() => cache.lists.delete(form));
  return text;
}

const unchanged: Form = (view) => view;

/** With the unit file, and the files that belong to it. */
export const withText: Form = (view, leader) => ({ ...view, ...textOf(leader.view, view.name) });

/** With the unit file, for callers that may not see secrets. */
export const withPublicText: Form = (view, leader) => {
  const { text } = textOf(leader.view, view.name);
  return { ...view, ...(text === undefined ? {} : { text: hideValues(text) }) };
};

/** The answer with these units. Unknown ones are left out. */
export function* unitsText(
  leader: Leader,
  names: readonly string[],
  form: Form = unchanged,
): InPieces<string> {
  // Read first, so that the client's next poll finds the units that change meanwhile.
  const revision = leader.watchers.revision();
  const pieces: string[] = [];
  for (const name of names) {
    const piece = writeUnit(leader, name, form);
    if (piece !== undefined) pieces.push(piece);
    yield;
  }

  return `{"revision":${revision},"units":[${pieces.join(",")}]}\n`;
}
