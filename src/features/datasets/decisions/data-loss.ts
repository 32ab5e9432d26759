// A service may keep data on its machine's disk, and a failover starts it on another machine. This file works out what
// the service would then lack: the writes since its last snapshot, and the directories that nothing copies.
// placement.ts uses the answers to decide whether the service may leave its machine.

import { givenName } from "../../../core/cluster/machine-names.ts";
import type { ClusterState, MachineRecord } from "../../../core/cluster/state.ts";
import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { matchGlob } from "../../../core/unit/glob.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow, normalizePath } from "../../../core/unit/values.ts";
import { isTemporary, type StateDirectory } from "../options/state-directories.ts";
import { type DatasetPaths, usableFallbackOf } from "../state/dataset.ts";
import { remedyForUnsaved } from "./saved-directories.ts";
import { isRestored, requiredRestoreUnitOf, restoredDirectoriesOf, specOf } from "./spec.ts";

/** What a unit would lack if its machine were lost now and it started elsewhere. */
export type DataLoss =
  | {
      /** It starts with its latest backup; `missingMs` null: there is none. */
      readonly kind: "writes";
      readonly unit: string;
      readonly missingMs: number | null;
      /** There is a backup after all, but a wrong clock has made its age unknown. */
      readonly isUndated?: true;
      /** The backup is older than BackupMaxAge= allows. */
      readonly isLate: boolean;
      /** The snapshot is on a standby, and not in a repository. */
      readonly isCopy?: true;
      /** The name or address of that standby. */
      readonly standby?: string;
    }
  /** It keeps state on the disk of its machine, and nothing brings that along. */
  | {
      readonly kind: "state";
      readonly unit: string;
      readonly directory: string;
      readonly description?: string;
      readonly isDisposable?: true;
      readonly remedy?: string;
    };

/** Empty if its data follow it, or it has none. `wallMs` is the present time, in milliseconds since the epoch. */
export function dataLossesOf(view: View, unit: string, wallMs: number): DataLoss[] {
  const { catalog, state } = view;
  const directories = directoriesLostInFailover(catalog, unit).map(
    (directory): DataLoss => ({
      kind: "state",
      unit,
      directory: directory.text,
      ...descriptionOf(directory),
      ...(isDisposable(catalog, unit) && { isDisposable: true }),
      ...(directory.kind === "data" && { remedy: remedyForUnsaved(catalog, unit, directory.text) }),
    }),
  );

  if (!isRestored(view, unit)) return directories;

  const { at = null, isLate = false, isUndated } = state.backups.get(unit) ?? {};
  const isCopy = specOf(catalog, unit).standby !== undefined;
  const standby = isCopy ? standbyOf(state, unit) : undefined;
  if (isCopy && !standby) {
    return [...directories, { kind: "writes", unit, missingMs: null, isLate: false, isCopy }];
  }

  const savedAt = usableFallbackOf(state, unit)?.savedAt ?? at;
  const missingMs = savedAt === null ? null : Math.max(0, wallMs - savedAt);
  const copy = standby && { isCopy: true as const, standby: givenName(standby) ?? standby.address };
  return [
    ...directories,
    { kind: "writes", unit, missingMs, isLate, ...copy, ...(isUndated && { isUndated }) },
  ];
}

/** The machine whose replica a failover would use. Undefined if none was chosen, or if it has been removed. */
export function standbyOf(state: ClusterState, unit: string): MachineRecord | undefined {
  const copy = (usableFallbackOf(state, unit) ?? state.newestData.get(unit))?.copy;
  return state.machines.get(copy?.machine ?? "");
}

/** The loss to name where there is room for one. Users do not expect to lose a directory of Data=, so that comes first. */
export function dataLossOf(view: View, unit: string, wallMs: number): DataLoss | undefined {
  const losses = dataLossesOf(view, unit, wallMs);
  return losses.find((loss) => loss.kind === "state" && loss.remedy !== undefined) ?? losses[0];
}

/** Whether the unit files allow the loss, through MaxDataLoss=infinity or BackupMaxAge=. */
export const isAcceptableLoss = (loss: DataLoss): boolean =>
  loss.kind === "state" ? loss.isDisposable === true : loss.missingMs !== null && !loss.isLate;

/** The directories that stay on a unit's machine when the unit leaves it: no mount and no restore brings them along. */
function unreplicatedDirectoriesOf(catalog: Catalog, name: string): StateDirectory[] {
  const unit = catalog.get(name);
  if (!unit || unit.ownState.length === 0 || unit.isTemplate || unit.fleet.isGlobal) return [];

  const needed = closureOf(name, catalog.requirements).flatMap((one) => catalog.get(one) ?? []);
  const covered = [
    ...needed.flatMap(({ mount }) => mount?.where ?? []),
    ...restoredDirectoriesOf(catalog, unit),
    ...unit.exemptPaths,
  ];

  return unit.ownState
    .flatMap((directory) => locate(directory, needed))
    .filter((directory) => !covered.some((path) => isWithin(directory, path)));
}

/** As `unreplicatedDirectoriesOf`, without the directories that others contain: what a move leaves behind. */
export function directoriesLeftByMove(catalog: Catalog, name: string): StateDirectory[] {
  const all = unreplicatedDirectoriesOf(catalog, name);

  // In this order, each directory is directly followed by those inside it.
  const keyOf = ({ kind, text }: StateDirectory): string =>
    `${kind === "container"} ${text.replace(/\/?$/, "/")}`;

  // Data= is the most specific statement about a directory, and has its own remedy.
  const ranked = all
    .map((one) => ({ one, key: keyOf(one), rank: one.kind === "data" ? 0 : 1 }))
    .sort((a, b) => (a.key === b.key ? a.rank - b.rank : a.key < b.key ? -1 : 1));

  const outermost = new Set<StateDirectory>();
  let outer: string | undefined;
  for (const { one, key } of ranked) {
    if (outer !== undefined && key.startsWith(outer)) continue;

    outer = key;
    outermost.add(one);
  }

  return all.filter((one) => outermost.has(one));
}

/** The directories that a unit would lack after a failover. */
export const directoriesLostInFailover = (catalog: Catalog, name: string): StateDirectory[] =>
  isLocalByDesign(catalog.get(name)) ? [] : directoriesLeftByMove(catalog, name);

/**
 * The directories that keep a service on its machine: nothing brings them along, and they are not disposable. A container's
 * own files do not count, because every start creates a new container.
 */
export function localStateOf(catalog: Catalog, name: string): StateDirectory[] {
  const unit = catalog.get(name);
  if (!unit?.ownState.length || isDisposable(catalog, name) || replicatesItself(unit)) return [];
  return directoriesLeftByMove(catalog, name).filter(({ kind }) => kind !== "container");
}

/** Whether a service has such directories, but no dataset yet, as a job before its first run. */
export const hasUnrecordedState = ({ state, catalog }: View, name: string): boolean =>
  !state.newestData.has(name) && localStateOf(catalog, name).length > 0;

/** The directory that is the dataset of a service that nothing restores or replicates. */
export function localDatasetDirectoryOf(catalog: Catalog, name: string): StateDirectory | undefined {
  const unit = catalog.get(name);
  if (!unit?.ownState.length || replicatesItself(unit) || hasCopies(catalog, unit)) return undefined;
  return unreplicatedDirectoriesOf(catalog, name).find(({ isStated }) => isStated);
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

export const hasCopies = (catalog: Catalog, { name, flotilla }: Unit): boolean =>
  (flotilla.primary ?? flotilla.data ?? requiredRestoreUnitOf(catalog, name)) !== undefined;

/** It never runs elsewhere, or the other instances carry on without it. */
const isLocalByDesign = (unit: Unit | undefined): boolean =>
  unit !== undefined && !unit.flotilla.primary && (unit.fleet.machineId !== undefined || isOneOfMany(unit));

function isOneOfMany({ name, fleet, flotilla }: Unit): boolean {
  const { template, prefix } = parseUnitName(name);
  const isSibling = (glob: string): boolean => matchGlob(glob, name) || glob.startsWith(`${prefix}@`);
  return (template !== undefined && fleet.conflicts.some(isSibling)) || flotilla.maxPerMachine !== undefined;
}

/** A new instance of a replica set or a Redis group copies the data from the others. Without roles, instances may be shards. */
const replicatesItself = (unit: Unit): boolean =>
  unit.flotilla.primary !== undefined || (isOneOfMany(unit) && unit.flotilla.roles.length > 0);

/** Another unit may define where a named volume is. */
function locate(directory: StateDirectory, needed: readonly Unit[]): StateDirectory[] {
  const { volume, ...rest } = directory;
  const source = needed.flatMap((one) => one.volumeDefinitions).find(({ name }) => name === volume)?.source;
  if (source === undefined) return [directory];
  if (source.kind !== "bind" || isTemporary(source.path)) return [];

  return [{ ...rest, kind: "bind", text: normalizePath(source.path) ?? source.path }];
}

const isWithin = ({ kind, text, privatePath = text }: StateDirectory, path: string): boolean =>
  kind !== "container" && (isBelow(text, path) || isBelow(privatePath, path));

/** Whether the rules against data loss apply: some of the service's data are on its machine's disk, and are not disposable. */
export function isProtected(view: View, unit: string): boolean {
  const { catalog } = view;
  const spec = specOf(catalog, unit);
  if (spec.protection === "snapshots" || localStateOf(catalog, unit).length > 0) return true;

  // A synchronous volume has rules of its own.
  if (spec.protection === "sync") return false;
  if (catalog.get(unit)?.flotilla.maxDataLossMs === Number.POSITIVE_INFINITY) return false;

  const isMounted = () => closureOf(unit, catalog.requirements).some((name) => catalog.get(name)?.mount);
  return spec.directory !== undefined && !isMounted();
}

/** Where a service keeps its data according to the unit files. */
export function declaredPaths({ catalog }: View, unit: string): DatasetPaths | undefined {
  const { directory: saved, mounts, standbyRepository: repository } = specOf(catalog, unit);
  const directory = saved ?? localDatasetDirectoryOf(catalog, unit)?.text ?? catalog.get(unit)?.mount?.where;
  if (directory === undefined) return undefined;

  return { directory, ...(repository?.startsWith("/") && { repository }), ...(mounts && { mounts }) };
}
