// Data= is turned into backup and restore units of the same form as those that users write. Derived units survive an upgrade
// unchanged, so the units, and not Data=, say what is really saved. This file reads them, whatever their origin.

import { type Catalog, closureOf, groupFilter } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { hasLine } from "../../../core/unit/file.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import type { BackupOptions } from "../options/backup.ts";
import { archivedBy, derivedNames, volumeNameIn } from "../options/data.ts";
import { dataKinds } from "../options/kinds.ts";
import type { DatasetPaths } from "../state/dataset.ts";

/** How the data of a service are protected, according to the backup and restore units in its group. */
export interface DatasetSpec {
  /** It has a backup or restore unit. */
  readonly isManaged: boolean;
  /** What brings its data to another machine: its latest snapshot, a synchronous volume, or a mount that its restore unit needs. */
  readonly protection: "none" | "snapshots" | "sync" | "mount";
  /** The first of its backup units. */
  readonly backupUnit: string | undefined;
  /** The backup units that can save it after it has stopped. */
  readonly finalBackupUnits: readonly string[];
  /** The directory that is saved. */
  readonly directory: string | undefined;
  /** The paths at which the subdirectories of `directory` are mounted. */
  readonly mounts: readonly string[] | undefined;
  /** The options of the backup unit that replicates to a standby. */
  readonly standby: BackupOptions | undefined;
  /** The restic repository on the standby; undefined with btrfs. */
  readonly standbyRepository: string | undefined;
  /** The lowest MaxDataLoss= of its backup and restore units. */
  readonly maxDataLossMs: number | undefined;
}

/** The backup and restore units in a unit's group, whichever service they belong to. */
export const backupUnitsInGroup = groupFilter(
  ({ flotilla }) => flotilla.backup !== undefined || flotilla.restores !== undefined,
);

/** The key is a result of `backupUnitsInGroup`, which every change of the catalog replaces. */
const specs = new WeakMap<readonly string[], Map<string, DatasetSpec>>();

const unmanaged: DatasetSpec = {
  isManaged: false,
  protection: "none",
  backupUnit: undefined,
  finalBackupUnits: [],
  directory: undefined,
  mounts: undefined,
  standby: undefined,
  standbyRepository: undefined,
  maxDataLossMs: undefined,
};

export function specOf(catalog: Catalog, service: string): DatasetSpec {
  const names = backupUnitsInGroup(catalog, service);
  if (names.length === 0) return unmanaged;

  const known = specs.get(names) ?? new Map<string, DatasetSpec>();
  const spec = known.get(service) ?? readSpec(catalog, service, names);
  specs.set(names, known.set(service, spec));
  return spec;
}

function readSpec(catalog: Catalog, service: string, names: readonly string[]): DatasetSpec {
  const units = names.flatMap((name) => catalog.get(name) ?? []);
  const backups = units.filter(({ flotilla }) => flotilla.backup?.of === service);
  const restores = units.filter(({ flotilla }) => flotilla.restores === service);

  // The settings of a unit with both Backup= and Restore= apply to the service that it restores.
  const settings = units
    .map(({ flotilla }) => flotilla)
    .filter((one) => (one.restores ?? one.backup?.of) === service);

  // A mount that moves along, or is the same everywhere, brings the data with it.
  const bringsData = (name: string) => {
    const { type, volume } = catalog.get(name) ?? {};
    return type === "mount" && volume?.access !== "local";
  };

  const directory = settings.find((one) => one.backupDirectory)?.backupDirectory;
  let protection: DatasetSpec["protection"] = restores.length > 0 ? "snapshots" : "none";
  if (volumeNameIn(directory) !== undefined) {
    protection = "sync";
  } else if (restores.some(({ name }) => [...catalog.requirements(name)].some(bringsData))) {
    protection = "mount";
  }

  const limitsMs = protection === "snapshots" ? settings.flatMap((one) => one.maxDataLossMs ?? []) : [];

  return {
    isManaged: settings.length > 0,
    protection,
    backupUnit: backups[0]?.name,
    finalBackupUnits: backups
      .filter(
        ({ name, flotilla }) => flotilla.backup?.isForStopped && !catalog.requirements(name).has(service),
      )
      .map(({ name }) => name),
    directory,
    mounts: settings.find((one) => one.backupMounts)?.backupMounts,
    standby: backups.find(({ flotilla }) => flotilla.backup?.isForMachine)?.flotilla.backup,
    standbyRepository: settings.find(({ backup }) => backup?.isForMachine)?.backup?.repository,
    maxDataLossMs: limitsMs.length > 0 ? Math.min(...limitsMs) : undefined,
  };
}

export const isRestored = ({ catalog }: View, service: string): boolean =>
  specOf(catalog, service).protection === "snapshots";

/**
 * The restore unit that runs before each start of the service, because the service requires it. `isRestored` also counts one that
 * is only in its group, and `backupRolesOf` one anywhere in the cluster.
 */
export const requiredRestoreUnitOf = (catalog: Catalog, service: string): string | undefined =>
  [...catalog.requirements(service)].find((one) => catalog.get(one)?.flotilla.restores === service);

/** The directories that a backup or restore unit names, as its service sees them. */
const directoriesNamedBy = ({
  flotilla: { backupMounts, backupDirectory },
}: Unit): readonly string[] | undefined =>
  backupMounts ?? (backupDirectory === undefined ? undefined : [backupDirectory]);

/** The directories that are restored wherever the unit's group starts, including those of other services. */
export function restoredDirectoriesOf(catalog: Catalog, { name, flotilla }: Unit): readonly string[] {
  const helpers = backupUnitsInGroup(catalog, name).flatMap((one) => catalog.get(one) ?? []);
  const restored = helpers.flatMap((helper) => {
    const { restores } = helper.flotilla;
    if (restores === undefined || !catalog.requirements(restores).has(helper.name)) return [];

    const backup = helpers.find((one) => one.flotilla.backup?.of === restores);

    // A hand-written restore unit that names no directory is assumed to restore everything.
    return (
      directoriesNamedBy(helper) ?? (backup && directoriesNamedBy(backup)) ?? (restores === name ? ["/"] : [])
    );
  });

  return flotilla.primary ? [...restored, flotilla.primary.data.directory] : restored;
}

/** The layout that the leader chose for Data=. Explicit units do not count, because the leader cannot change them. */
export function derivedLayoutOf(catalog: Catalog, service: string): DatasetPaths | undefined {
  const { backupDirectory: directory, backupMounts: mounts } =
    catalog.get(derivedNames(service).restore)?.flotilla ?? {};
  if (directory === undefined) return undefined;

  return mounts ? { directory, mounts } : { directory };
}

/** The units that take part in the backups to one destination. A service can have two: a standby and a repository. */
export interface BackupRoles {
  /** The service, and its backup unit. */
  readonly unit: string;
  readonly by: string;
  /** Its restore unit. */
  readonly restore: string | undefined;
  /** Launched units that are down during a restore, the unit itself among them. */
  readonly launched: readonly string[];
}

/**
 * Finds these units from the name of a service or of its backup unit.
 * For a service with both a standby and a repository, the service's name selects the repository.
 * @throws FlotillaError `unit-not-found`, `backup-none`, `backup-ambiguous`
 */
export function backupRolesOf({ state, catalog }: View, name: string): BackupRoles {
  if (!state.units.has(name) && !state.replicaSets.has(name)) {
    throw new FlotillaError("unit-not-found", `no such unit: ${name}`, {
      hint: "list the units with flotillactl list-unit-files",
    });
  }

  const { backup, primary } = catalog.get(name)?.flotilla ?? {};
  const unit = archivedBy(name) ?? backup?.of ?? primary?.template ?? name;
  const all = [...state.units.keys()];
  const record = catalog.get(unit)?.flotilla.data?.archiveMs ? derivedNames(unit).archive : unit;

  const backupUnits =
    unit === name || primary ? all.filter((one) => catalog.get(one)?.flotilla.backup?.of === record) : [name];

  const [by, another] = backupUnits;
  if (by === undefined) {
    throw new FlotillaError("backup-none", `${name} has no backup unit`, {
      hint: catalog.get(unit)?.flotilla.data
        ? "a synchronous volume keeps no snapshots; add DataBackup="
        : "add Data= with DataBackup= or DataStandby=yes to the service's [X-Flotilla]; for an instance, see flotillactl templates backup.service",
    });
  }

  if (another !== undefined) {
    throw new FlotillaError(
      "backup-ambiguous",
      `${name} has several backup units: ${backupUnits.join(" and ")}`,
      {
        hint: "specify the backup unit instead of the service",
      },
    );
  }

  const restore = all.find((one) => catalog.get(one)?.flotilla.restores === unit);
  const isLaunched = (one: string) => state.units.get(one)?.desired === "launched";

  // A restore unit that somebody has started stays active without its service, and would not run again.
  const down = [unit, ...(restore === undefined ? [] : [restore])];
  const launched = [...new Set(down.flatMap((one) => closureOf(one, catalog.requirers)))].filter(isLaunched);
  return { unit, by, restore, launched };
}

/** The key of the record of these backups. An archive unit has a record of its own. */
export const recordOf = ({ unit, by }: BackupRoles): string => (archivedBy(by) ? by : unit);

/** The unit whose settings a verification uses. An archive unit has its own restore settings. */
export const verifierOf = ({ by, restore }: BackupRoles): string | undefined =>
  archivedBy(by) ? undefined : restore;

/** What the snapshots at one destination contain, and how they can be restored. */
interface SnapshotSpec {
  readonly directories: readonly string[];
  /** Kinds that differ only in how a snapshot is taken count as one. Undefined if the backup unit states none. */
  readonly kind: string | undefined;
  readonly isBtrfs: boolean;
  /** The user has replaced the restore hook of the kind. */
  readonly hasRestoreHook: boolean;
  readonly hasPointInTimeRecovery: boolean;
}

export function snapshotSpecOf(catalog: Catalog, roles: BackupRoles): SnapshotSpec {
  const backup = catalog.get(roles.by);
  const backupText = backup?.text ?? "";
  const restoreText = catalog.get(verifierOf(roles) ?? roles.by)?.text ?? "";
  const kind = /^Environment=BACKUP_KIND=([\w-]+)$/m.exec(backupText)?.[1];

  // The restore unit performs the recovery, so its kind counts here, and not that of the backup unit.
  const restoresKind = (name: string) =>
    hasLine(restoreText, new RegExp(`^Environment=BACKUP_KIND=${name}$`));

  return {
    directories: (backup && directoriesNamedBy(backup)) ?? [],
    kind: kind && (dataKinds.get(kind)?.sameFormAs ?? kind.replace(/-replicated$/, "")),
    isBtrfs: /^Environment=.*\bBACKUP_SCRIPT=/m.test(backupText),
    hasRestoreHook: /^Environment="?RESTORE_AFTER=/m.test(restoreText),
    hasPointInTimeRecovery:
      [...dataKinds].some(([name, one]) => one.hasPointInTimeRecovery && restoresKind(name)) &&
      !hasLine(restoreText, /^Environment="?(RESTORE_AFTER|BACKUP_KEY)=/),
  };
}
