import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { FlotillaOptions } from "../../../core/unit/flotilla.ts";
import type { DatasetPaths } from "../state/datasets.ts";
import { backupUnitsInGroup, isRestored } from "./last-backup.ts";
import { lostStateOf, ownStateOf } from "./own-state.ts";

/** The options of the units that back up or restore a service. */
function keepersOf({ catalog }: View, unit: string): FlotillaOptions[] {
  const options = backupUnitsInGroup(catalog, unit).flatMap((name) => catalog.get(name)?.flotilla ?? []);
  return options.filter(({ backup, restores }) => (restores ?? backup?.of) === unit);
}

/**
 * Whether the rules against data loss apply: the service's data are on its machine's disk, and its units show that they
 * matter. StateDirectory= alone does not, because many services keep only caches there.
 */
export function isProtected(view: View, unit: string): boolean {
  if (isRestored(view, unit)) return true;
  const { catalog } = view;
  const { exclusive, maxDataLossMs, primary } = catalog.get(unit)?.flotilla ?? {};
  if (maxDataLossMs === Number.POSITIVE_INFINITY) return false;
  const keepers = keepersOf(view, unit);
  if (ownStateOf(catalog, unit))
    return exclusive === true || maxDataLossMs !== undefined || keepers.length > 0;
  // Containers are exclusive for other reasons, and their volumes are often caches or on a NAS. Only a limit shows that they matter.
  const hasVolume = () => lostStateOf(catalog, unit).some(({ kind }) => kind === "bind" || kind === "volume");
  if (maxDataLossMs !== undefined && !primary && hasVolume()) return true;
  const isMounted = () => closureOf(unit, catalog.requirements).some((name) => catalog.get(name)?.mount);
  return keepers.some(({ backupDirectory }) => backupDirectory !== undefined) && !isMounted();
}

/** How many milliseconds of writes a failover may lose without consent. */
export function maxDataLossMs(view: View, unit: string): number {
  const own = view.catalog.get(unit)?.flotilla.maxDataLossMs;
  const keepers = isRestored(view, unit) ? keepersOf(view, unit) : [];
  return own ?? Math.min(...keepers.flatMap((one) => one.maxDataLossMs ?? one.backup?.maxAgeMs ?? []));
}

/** Where a service keeps its data according to the unit files. */
export function declaredPaths(view: View, unit: string): DatasetPaths | undefined {
  const { catalog } = view;
  const keepers = keepersOf(view, unit);
  const directory =
    keepers.find((one) => one.backupDirectory)?.backupDirectory ??
    ownStateOf(catalog, unit)?.text ??
    catalog.get(unit)?.mount?.where;
  if (directory === undefined) return undefined;
  const repository = keepers.find(({ backup }) => backup?.isForMachine)?.backup?.repository;
  const mounts = keepers.find((one) => one.backupMounts)?.backupMounts;
  return { directory, ...(repository?.startsWith("/") && { repository }), ...(mounts && { mounts }) };
}
