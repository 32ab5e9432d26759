import { type Catalog, closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { FlotillaError } from "../../../util/error.ts";
import { archivedBy, derivedNames } from "../options/data.ts";

/** The units that take part in the backups of a unit. */
export interface BackupRoles {
  /** The unit that is saved, and the one that saves it. */
  readonly unit: string;
  readonly by: string;
  /** The unit that restores its data before it starts. */
  readonly restore: string | undefined;
  /** Launched units that are down during a restore, the unit itself among them. */
  readonly launched: readonly string[];
}

/**
 * What is known of the backups of `name`, the unit that is saved or the one that saves it.
 * For a service with both a standby and a repository, the service's name selects the repository.
 * @throws FlotillaError `unit-not-found`, `backup-none`, `backup-ambiguous`
 */
export function backupRolesOf({ state, catalog }: View, name: string): BackupRoles {
  if (!state.units.has(name) && !state.replicaSets.has(name))
    throw new FlotillaError("unit-not-found", `no such unit: ${name}`, {
      hint: "list the units with flotillactl list-unit-files",
    });
  const { backup, primary } = catalog.get(name)?.flotilla ?? {};
  const unit = archivedBy(name) ?? backup?.of ?? primary?.template ?? name;
  const all = [...state.units.keys()];
  const record = catalog.get(unit)?.flotilla.data?.archiveMs ? derivedNames(unit).archive : unit;
  const savers =
    unit === name || primary ? all.filter((one) => catalog.get(one)?.flotilla.backup?.of === record) : [name];
  const [by, another] = savers;
  if (by === undefined)
    throw new FlotillaError("backup-none", `${name} has no backup unit`, {
      hint: "add a unit with Backup= in [X-Flotilla]; see flotillactl templates backup.service",
    });
  if (another !== undefined)
    throw new FlotillaError("backup-ambiguous", `${name} has several backup units: ${savers.join(" and ")}`, {
      hint: "specify the backup unit instead of the service",
    });
  const restore = all.find((one) => catalog.get(one)?.flotilla.restores === unit);
  const isLaunched = (one: string) => state.units.get(one)?.desired === "launched";
  // A restore unit that somebody has started stays active without its service, and would not run again.
  const down = [unit, ...(restore === undefined ? [] : [restore])];
  const launched = [...new Set(down.flatMap((one) => closureOf(one, catalog.requirers)))].filter(isLaunched);
  return { unit, by, restore, launched };
}

/** The key of the record of these backups. An archive unit has a record of its own. */
export const recordOf = ({ unit, by }: BackupRoles): string => (archivedBy(by) ? by : unit);

/** The unit whose settings a verification uses. An archive unit has those for a restore itself. */
export const verifierOf = ({ by, restore }: BackupRoles): string | undefined =>
  archivedBy(by) ? undefined : restore;

/** The unit that restores the data of `unit` before each of its starts. */
export const restorerOf = (catalog: Catalog, unit: string): string | undefined =>
  [...catalog.requirements(unit)].find((one) => catalog.get(one)?.flotilla.restores === unit);
