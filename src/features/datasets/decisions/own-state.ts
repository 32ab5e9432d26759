import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import { matchGlob } from "../../../core/unit/glob.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow, normalizePath } from "../../../core/unit/values.ts";
import { isPassing, type StateDirectory } from "../options/own-state.ts";
import { restorerOf } from "./backup-roles.ts";
import { backupUnitsInGroup } from "./last-backup.ts";

/** The directories that stay on a unit's machine when the unit leaves it: no mount and no restore brings them along. */
export function uncoveredStateOf(catalog: Catalog, name: string): StateDirectory[] {
  const unit = catalog.get(name);
  if (!unit || unit.ownState.length === 0 || unit.isTemplate || unit.fleet.isGlobal) return [];
  const needed = closureOf(name, catalog.requirements).flatMap((one) => catalog.get(one) ?? []);
  const covered = [...needed.flatMap(({ mount }) => mount?.where ?? []), ...savedWith(catalog, unit)];
  return unit.ownState
    .flatMap((directory) => locate(directory, needed))
    .filter((directory) => !covered.some((path) => isWithin(directory, path)));
}

/** As `uncoveredStateOf`, without the directories that others contain: what a move leaves behind. */
export function leftStateOf(catalog: Catalog, name: string): StateDirectory[] {
  const all = uncoveredStateOf(catalog, name);
  // Data= is the most specific statement about a directory, and has its own remedy.
  const ranked = all.toSorted(
    (a, b) => a.text.length - b.text.length || Number(b.kind === "data") - Number(a.kind === "data"),
  );
  const contains = (outer: StateDirectory, inner: StateDirectory): boolean =>
    (outer.kind === "container") === (inner.kind === "container") && isBelow(inner.text, outer.text);
  return all.filter((one) => ranked.find((other) => contains(other, one)) === one);
}

/** The directories that a unit would lack after a failover. */
export const lostStateOf = (catalog: Catalog, name: string): StateDirectory[] =>
  isLocalByDesign(catalog.get(name)) ? [] : leftStateOf(catalog, name);

/** The directory that is the dataset of a service that nothing restores or replicates. */
export function ownStateOf(catalog: Catalog, name: string): StateDirectory | undefined {
  const unit = catalog.get(name);
  if (!unit?.ownState.length || isLocalByDesign(unit) || hasCopies(catalog, unit)) return undefined;
  return uncoveredStateOf(catalog, name).find(({ isStated }) => isStated);
}

/** Whether a service may start without its state. With a restore unit, MaxDataLoss= is about the age of the snapshot instead. */
export function isDisposable(catalog: Catalog, name: string): boolean {
  const unit = catalog.get(name);
  return unit?.flotilla.maxDataLossMs === Number.POSITIVE_INFINITY && !hasCopies(catalog, unit);
}

export function describeDirectory({ kind, text, volume }: StateDirectory): string {
  if (kind === "container") return `${text} of its container`;
  return volume === undefined ? text : `volume ${volume} (${text})`;
}

/** The field of the API for a directory whose path alone would not tell what it is. */
export function descriptionOf(directory: StateDirectory): { description?: string } {
  const description = describeDirectory(directory);
  return description === directory.text ? {} : { description };
}

const hasCopies = (catalog: Catalog, { name, flotilla }: Unit): boolean =>
  (flotilla.primary ?? flotilla.data ?? restorerOf(catalog, name)) !== undefined;

/** It never runs elsewhere, or is one of several instances that each have a copy of their own. */
function isLocalByDesign(unit: Unit | undefined): boolean {
  if (!unit || unit.flotilla.primary) return false;
  const { name, fleet, flotilla } = unit;
  const { template, prefix } = parseUnitName(name);
  const isSibling = (glob: string): boolean => matchGlob(glob, name) || glob.startsWith(`${prefix}@`);
  const isOneOfMany = template !== undefined && fleet.conflicts.some(isSibling);
  return fleet.machineId !== undefined || isOneOfMany || flotilla.maxPerMachine !== undefined;
}

/**
 * The directories that are restored wherever the unit's group starts. Derived units survive an upgrade, so they, and not Data=,
 * say what is saved.
 */
function savedWith(catalog: Catalog, { name, flotilla }: Unit): readonly string[] {
  const helpers = backupUnitsInGroup(catalog, name).flatMap((one) => catalog.get(one) ?? []);
  const pathsOf = ({ flotilla: { backupMounts, backupDirectory } }: Unit) =>
    backupMounts ?? (backupDirectory === undefined ? undefined : [backupDirectory]);
  const restored = helpers.flatMap((helper) => {
    const { restores } = helper.flotilla;
    if (restores === undefined || !catalog.requirements(restores).has(helper.name)) return [];
    const backup = helpers.find((one) => one.flotilla.backup?.of === restores);
    // A hand-written restore unit that names no directory is taken at its word.
    return pathsOf(helper) ?? (backup && pathsOf(backup)) ?? (restores === name ? ["/"] : []);
  });
  return flotilla.primary ? [...restored, flotilla.primary.data.directory] : restored;
}

/** Another unit may define where a named volume is. */
function locate(directory: StateDirectory, needed: readonly Unit[]): StateDirectory[] {
  const { volume, ...rest } = directory;
  const source = needed.flatMap((one) => one.volumeDefinitions).find(({ name }) => name === volume)?.source;
  if (source === undefined) return [directory];
  if (source.kind !== "bind" || isPassing(source.path)) return [];
  return [{ ...rest, kind: "bind", text: normalizePath(source.path) ?? source.path }];
}

export const isWithin = ({ kind, text, privatePath = text }: StateDirectory, path: string): boolean =>
  kind !== "container" && (isBelow(text, path) || isBelow(privatePath, path));
