// Decides where on a machine the data of a service lie, and refuses a new definition that would lose track of them.
//
// A dataset is one directory, so that it can be snapshotted and replaced at once. In the plain layout that is the service's own
// directory. In the mounted layout, which several directories and the pool need, it contains them: see ../scripts/layout.sh.

import type { View } from "../../../core/schedule/view.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { isBelow } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";
import { datasetInVolume, derivedNames, poolDirectory, volumeNameIn } from "../options/data.ts";
import { instancesOf } from "../options/replica-set.ts";
import type { DatasetPaths, NewestData } from "../state/dataset.ts";
import { machineOfPrimary } from "../state/replica-set.ts";
import { declaredPaths } from "./data-loss.ts";
import { knownFault } from "./known-faults.ts";
import { directoriesOf, savedDirectories, withoutPrivate } from "./saved-directories.ts";
import { derivedLayoutOf } from "./spec.ts";

export const isInPool = ({ directory }: DatasetPaths): boolean => isBelow(directory, poolDirectory);

export const shareDirectory = (paths: DatasetPaths, directories: readonly string[]): boolean =>
  directoriesOf(paths).some((directory) => directories.includes(directory));

/** The layout according to the service's derived units, or else to its record. */
function ownLayout({ catalog, state }: View, service: string): DatasetPaths | undefined {
  return derivedLayoutOf(catalog, service) ?? state.newestData.get(service)?.paths;
}

/** Where the data are now, perhaps under the name of a destroyed service. Undefined for a new dataset. */
export function formerLayout(
  view: View,
  service: string,
  directories: readonly string[],
): DatasetPaths | undefined {
  const own = ownLayout(view, service);
  if (own && (own.mounts || shareDirectory(own, directories))) return own;

  const { newestData, units } = view.state;
  for (const [name, { paths }] of newestData) {
    if (!units.has(name) && paths && shareDirectory(paths, directories)) return paths;
  }

  return undefined;
}

/** The mount unit, in the cluster or among `submitted`, that provides one of the directories, or a part of one. */
function mountBelow(
  { catalog, state }: View,
  submitted: readonly Unit[],
  directories: readonly string[],
): string | undefined {
  const mounts = [...state.units.keys()].filter((name) => name.endsWith(".mount"));
  return [...submitted, ...mounts.flatMap((name) => catalog.get(name) ?? [])].find(
    ({ mount }) =>
      mount && directories.some((path) => isBelow(path, mount.where) || isBelow(mount.where, path)),
  )?.name;
}

/** Why the directories cannot be mounted from elsewhere; undefined if they can. */
export function whyNotMounted(
  view: View,
  submitted: readonly Unit[],
  directories: readonly string[],
): string | undefined {
  const mount = mountBelow(view, submitted, directories);
  if (mount !== undefined) return `${mount} provides some of the data`;

  for (const directory of directories) {
    if (directory.includes(":")) return `${directory} contains a colon`;
    if (isBelow(directory, poolDirectory)) return `${directory} is a path in the pool`;
  }

  return undefined;
}

export function layoutWithoutPool(directories: readonly string[]): DatasetPaths {
  const [directory = ""] = directories;
  return directories.length > 1 ? { directory: `${directory}.dataset`, mounts: directories } : { directory };
}

/** A directory that no other dataset has. A renamed service keeps the directory of its former name. */
function unusedDirectory(view: View, service: string, pathOf: (name: string) => string): string {
  const others = [...view.state.newestData].filter(([name]) => name !== service);
  const taken = new Set(others.map(([, { paths }]) => paths?.directory));
  for (const name of view.state.syncVolumes.keys()) taken.add(datasetInVolume(name));

  let directory = pathOf(service);
  for (let number = 2; taken.has(directory); number++) directory = pathOf(`${service}-${number}`);
  return directory;
}

export const poolLayout = (view: View, service: string, mounts: readonly string[]): DatasetPaths => ({
  directory: unusedDirectory(view, service, (name) => `${poolDirectory}/${name}`),
  mounts,
});

/**
 * The layout of data that are to be on a synchronous volume, or leave one; otherwise undefined.
 * @throws FlotillaError `data-relocated`
 */
export function layoutForVolume(
  view: View,
  { name, flotilla }: Unit,
  former: DatasetPaths | undefined,
  mounts: readonly string[],
): DatasetPaths | undefined {
  const isInside = flotilla.data?.volumeBytes !== undefined;

  // Until the service has started, its data may be in the volume although the layout says otherwise.
  const [own, volume] = [...view.state.syncVolumes].find(([, { unit }]) => unit === name) ?? [];
  if (isInside && own !== undefined) return { directory: datasetInVolume(own), mounts };

  const wasInside = volumeNameIn(former?.directory) !== undefined || volume?.contents === "moving";
  if (wasInside === isInside) return isInside && former ? { directory: former.directory, mounts } : undefined;
  if (former && !ownLayout(view, name)) {
    throw new FlotillaError(
      "data-relocated",
      `${name} would not find the data of its former name in ${former.directory}`,
      {
        at: name,
        hint: "apply the new name first, and change DataStandby= afterwards",
      },
    );
  }

  if (isInside) return { directory: unusedDirectory(view, name, datasetInVolume), mounts };

  // If they never arrived in the volume, they stay where they are.
  const { paths } = view.state.newestData.get(name) ?? {};
  const isOutside = paths?.mounts && volumeNameIn(paths.directory) === undefined;
  return { directory: isOutside ? paths.directory : `${mounts[0]}.dataset`, mounts };
}

/** Why the units that an earlier release derived for a service need `flotillactl backup upgrade`. */
export function derivedFault(view: View, unit: Unit): string | undefined {
  const { name, flotilla } = unit;
  const layout = flotilla.data && ownLayout(view, name);
  if (!layout) return undefined;

  const unsaved = savedDirectories(view.catalog, unit, layout).find(
    (directory) => !directoriesOf(layout).includes(directory),
  );
  if (unsaved !== undefined) return `its backups do not include ${unsaved}`;

  const faults = Object.values(derivedNames(name)).map((part) =>
    knownFault(view.catalog.get(part)?.text ?? ""),
  );
  return faults.find((fault) => fault !== undefined)?.replace("the unit", "its backup");
}

/**
 * Refuses a definition under which the service would no longer find data that it has.
 * @throws FlotillaError `data-relocated`
 */
export function refuseRelocation(view: View, { name, flotilla }: Unit): void {
  const layout = view.state.newestData.has(name) ? ownLayout(view, name) : undefined;
  if (!layout) return;

  const directories = flotilla.data?.directories ?? [];

  const isRenamed = (former: string): boolean =>
    directories.map(withoutPrivate).includes(withoutPrivate(former));

  // A service that no longer declares any data keeps using its own directory.
  const declared = flotilla.data ? (view.catalog.get(name)?.flotilla.data?.directories ?? []) : [];
  const former =
    layout.mounts ?? declared.filter((path) => withoutPrivate(path) === withoutPrivate(layout.directory));

  const lost = former.find((directory) => !directories.includes(directory));
  if (lost === undefined) return;

  const source = layout.mounts ? `${layout.directory}${lost}` : lost;
  const unmount = layout.mounts ? `unmount ${lost}, ` : "";

  // A placed service would take its volume back at once.
  const unload = volumeNameIn(layout.directory) === undefined ? "" : `unload ${name} and `;
  throw new FlotillaError(
    "data-relocated",
    isRenamed(lost)
      ? `changing DynamicUser= would separate ${name} from its data in ${source}; nothing was changed`
      : `without Data=${lost}, ${name} would no longer see its data in ${source}; nothing was changed`,
    {
      at: name,
      hint: `stop the service; on its machine, ${unmount}move the data to where the service will expect them; run flotillactl ${unload}data forget ${name}; then try again`,
    },
  );
}

export type DirectoryRole = "newest" | "replica" | "snapshots" | "superseded" | "set-aside";

/** The record of a service's data, or that of a replica set in the same terms. */
export interface Dataset extends NewestData {
  /** The machines of a replica set's standbys. */
  readonly replicas?: readonly string[];
}

export function findDataset({ state }: View, name: string): Dataset | undefined {
  const set = state.replicaSets.get(name);
  if (!set) return state.newestData.get(name);

  const all = Object.values(set.seats).map((assignment) => assignment.machine);
  const machine = machineOfPrimary(set) ?? all[0] ?? "";
  return {
    machine,
    address: state.machines.get(machine)?.address ?? "",
    stay: Number.POSITIVE_INFINITY,
    isMarked: true,
    staleStay: null,
    paths: { directory: set.directory },
    replicas: all.filter((other) => other !== machine),
  };
}

interface Found {
  readonly kind: "data" | "set-aside" | "snapshots";
  readonly path: string;
  /** As in `DataDirectory`. */
  readonly placementNumber: number;
}

/** The role of a directory that was found on `machine`; undefined if nothing shows that it belongs to the dataset. */
export function roleOf(
  dataset: Dataset,
  machine: string,
  { kind, placementNumber }: Found,
): DirectoryRole | undefined {
  if (kind === "snapshots") {
    return [dataset.copy?.machine, dataset.fallback?.copy.machine].includes(machine)
      ? "replica"
      : "snapshots";
  }

  // On shared storage, every machine sees the newest data.
  if (kind === "data" && (machine === dataset.machine || placementNumber >= dataset.stay)) return "newest";
  if (kind === "data" && dataset.replicas?.includes(machine)) return "replica";
  if (kind === "data" && placementNumber === 0) return undefined;

  const isSuperseded = dataset.superseded?.some(
    (one) => one.machine === machine && one.stay === placementNumber,
  );
  return isSuperseded ? "superseded" : "set-aside";
}

/** Returns the unit that still needs a directory of the dataset of `unit`. */
export function userOf(view: View, unit: string, machine: string, found: Found): string | undefined {
  const { units, placements, newestData } = view.state;
  const dataset = findDataset(view, unit);
  const role = dataset && roleOf(dataset, machine, found);
  const isHere = placements.get(unit)?.machine === machine && found.kind !== "set-aside";

  const exists = (dataset?.replicas ? instancesOf(unit) : [unit]).some(
    (name) => units.has(name) || placements.has(name),
  );
  if (exists && (role === "newest" || role === "replica" || isHere)) return unit;

  const overlaps = (path: string | undefined) =>
    path !== undefined &&
    (isBelow(path, found.path) || isBelow(found.path, path) || found.path === `${path}.copies`);

  return [...new Set([...units.keys(), ...newestData.keys()])].find((other) => {
    if (other === unit || other.endsWith(".mount")) return false;

    const {
      directory,
      repository,
      mounts = [],
    } = declaredPaths(view, other) ?? newestData.get(other)?.paths ?? {};

    const state = view.catalog.get(other)?.ownState.map(({ text }) => text) ?? [];
    return [directory, repository, ...mounts, ...state].some(overlaps);
  });
}
