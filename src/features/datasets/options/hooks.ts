// Declares the options with which a service describes its data and their backups, such as Data= and DataStandby=, each
// with its text for the manual. data.ts parses them. The hooks at the end tell the core which units are generated from
// them.

import type { OptionHooks } from "../../../core/unit/hooks.ts";
import { isUnitName } from "../../../core/unit/name.ts";
import {
  type FlotillaOption,
  firstWordOf,
  hasOption,
  impliedFile,
  namesBefore,
  readOption,
} from "../../../core/unit/option.ts";
import { normalizePath, parseBoolean } from "../../../core/unit/values.ts";
import {
  type BackupOptions,
  checkRepositoryPassword,
  dataSecretOf,
  readBackup,
  variableOf,
} from "./backup.ts";
import type { VolumeDefinition } from "./container-commands.ts";
import { type DataOptions, derivedNames, hasSnapshots, isDerived, readData } from "./data.ts";
import { describeKinds, kindNames } from "./kinds.ts";
import { parseLossLimit } from "./loss-limit.ts";
import {
  readExemptPaths,
  readOwnState,
  readVolumeDefinitions,
  type StateDirectory,
} from "./state-directories.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** The data that the service declares; undefined: it has no Data=. */
    readonly data: DataOptions | undefined;
    /** Undefined unless this is a backup unit. */
    readonly backup: BackupOptions | undefined;
    /** Of a restore unit: the service whose data it restores. */
    readonly restores: string | undefined;
    /** Of a backup or restore unit: BACKUP_DIRECTORY in its environment. */
    readonly backupDirectory: string | undefined;
    /** Of a backup or restore unit: BACKUP_MOUNTS, the paths at which the subdirectories of `backupDirectory` are mounted. */
    readonly backupMounts: readonly string[] | undefined;
    /** How many milliseconds of writes a failover may lose; infinite for no limit. */
    readonly maxDataLossMs: number | undefined;
    /** Of a backup or restore unit: the cluster provides its SSH key for the standby. */
    readonly wantsReplicationKey: boolean;
  }
}

declare module "../../../core/unit/unit.ts" {
  interface Unit {
    /** The directories in which the service keeps state. */
    readonly ownState: readonly StateDirectory[];
    /** The directories that need not follow the service. */
    readonly exemptPaths: readonly string[];
    readonly volumeDefinitions: readonly VolumeDefinition[];
  }
}

/** The options with which a service declares its data. */
const dataOptions: readonly FlotillaOption[] = [
  {
    name: "Data",
    value: "DIRECTORY",
    repeat: "adds",
    example: "Data=/var/lib/app",
    meaning:
      "A directory that holds the service's data. The cluster backs it up, verifies the backup weekly, " +
      "and restores it when the service starts on a machine without the latest data. It must not be a " +
      "mount point. Several directories are saved as one snapshot, and of nested ones the outer; a replica set has only one. " +
      "To replace the directories in a drop-in, begin with an empty Data=. Implies Exclusive=yes.",
    // A replica set has one directory.
    isSingleIn: (ctx) => hasOption(ctx, "PrimaryHook"),
    describeMisread: (value) =>
      /[\s,:;]\//.test(value)
        ? `"${value}" is taken as the name of one directory: each directory needs its own Data= line`
        : undefined,
    read(ctx) {
      // The data of a replica set belong to its primary.
      const data = hasOption(ctx, "PrimaryHook") ? undefined : readData(ctx);
      if (!data) return { data };
      return { data, exclusive: true, files: impliedFile(data.secret, "secret") };
    },
  },
  {
    name: "DataKind",
    value: "KIND",
    example: `DataKind=postgresql (or ${kindNames.filter((name) => name !== "postgresql").join(", ")})`,
    meaning: `How the first data directory is saved consistently: ${describeKinds()}.`,
  },
  {
    name: "DataBackup",
    value: "REPOSITORY|yes|no",
    example: "DataBackup=/srv/nas/backups/app",
    meaning:
      "The restic repository for Data=. Every machine must be able to reach it, and no other service may " +
      "use it. The cluster initializes it. With yes, the repository is RESTIC_REPOSITORY from the secret " +
      "file.",
    // The repository is not quoted, because it may contain a password.
    describeMisread: (value) =>
      /\s([/-]|\w+:)/.test(value)
        ? "the value of DataBackup= is taken as the name of one repository, including its spaces: remove what follows the name"
        : undefined,
  },
  {
    name: "DataStandby",
    value: "yes|no|btrfs|restic|sync [SIZE]",
    example: "DataStandby=yes (or btrfs, restic, sync, sync 10G)",
    meaning:
      "Replicates Data= to the disk of the failover target. yes uses btrfs if the directory is in the pool or on btrfs on every eligible machine, and " +
      "otherwise restic. sync mirrors every write, on a volume of at least SIZE (default: 2G). It can be combined with DataBackup=.",
    changesLive: (...values) => values.every((value) => /^sync\b/.test(value)),
  },
  {
    name: "DataSecret",
    value: "FILE",
    example: "DataSecret=restic.env",
    meaning:
      "The secret file, in the unit file's directory, that sets RESTIC_PASSWORD= and the repository's " +
      "credentials. Default: restic.env.",
  },
  {
    name: "DataInterval",
    value: "TIME",
    example: "DataInterval=30s",
    meaning:
      "The time between snapshots, at least 1s. Default: 1min, or pool_interval of the cluster file for a standby in the pool.",
  },
  {
    name: "DataBackupInterval",
    value: "TIME",
    example: "DataBackupInterval=1h",
    meaning:
      "With both DataBackup= and DataStandby=: the time between backups, while DataInterval= applies to replication. Default: 15min.",
  },
  {
    name: "DataKeep",
    value: "PERIOD=COUNT...|all",
    repeat: { per: "period", keysOf: namesBefore("=") },
    example: "DataKeep=last=20 hourly=24 daily=14",
    meaning:
      "The snapshots to keep. PERIOD is last, hourly, daily, weekly, monthly or yearly. Default: last=20 hourly=24 daily=14.",
  },
  {
    name: "DataHook",
    value: "STEP COMMAND",
    repeat: { per: "step", keysOf: firstWordOf },
    meaning:
      "A shell command that replaces one hook of DataKind=. It runs as root; specifiers are not expanded. " +
      "The before and after hooks run around each backup, with the first data directory in $BACKUP_DIRECTORY. " +
      "The restore and verify hooks run in a restored directory, possibly while the service is running, " +
      "and must not change anything outside it.",
    isCommand: () => true,
  },
];

const options: readonly FlotillaOption[] = [
  ...dataOptions.map((option): FlotillaOption => ({ ...option, isForPlacement: true })),
  {
    name: "Backup",
    value: "UNIT",
    example: "Backup=app-redis.service",
    isForPlacement: true,
    meaning:
      "Marks this Type=oneshot service as the backup unit of UNIT. The cluster records when the last " +
      "successful run began, however it was started, and list-units --fields unit,backup shows its age. " +
      "The option does not place the units together; use MachineOf= for that. While loaded, the backup " +
      "unit may be started on any machine where UNIT is launched. Cannot be combined with Global=.",
    read: (ctx) => ({
      backup: readBackup(ctx),
      backupDirectory: normalizePath(variableOf(ctx, "BACKUP_DIRECTORY") ?? ""),
      backupMounts: variableOf(ctx, "BACKUP_MOUNTS")?.split(":"),
    }),
  },
  {
    name: "BackupMaxAge",
    value: "TIME",
    example: "BackupMaxAge=1h",
    meaning:
      "With Backup=: the maximum age of the last successful backup, such as 90s, 30min, 1h or 1d. An " +
      "event is recorded when the backup becomes overdue, and another when a backup succeeds again. " +
      "Default: no limit.",
  },
  {
    name: "BackupVerify",
    value: "TIME",
    example: "BackupVerify=7d",
    meaning:
      "With Backup=: the interval between automatic verifications, such as 12h or 7d. The latest snapshot " +
      "is restored into a scratch directory on this unit's machine and checked as by flotillactl backup " +
      "verify. The first verification, and the retry after a failure, run after a tenth of the interval " +
      "or one day, whichever is shorter. An event is recorded when verification fails, and another when " +
      "it succeeds again. Default: no automatic verification.",
  },
  {
    name: "MaxDataLoss",
    value: "TIME|infinity",
    example: "MaxDataLoss=30s",
    isForPlacement: true,
    meaning:
      "For a service with data on a local disk: the longest period of writes that a failover may lose " +
      "(RPO). If the latest snapshot is older, the service waits for its machine or for flotillactl data " +
      "accept-loss. 0 allows no loss. Default for a service with snapshots: MaxDataLoss= " +
      "of the backup unit, or else max_data_loss of the cluster file, or else 0.",
    read: (ctx) => ({ maxDataLossMs: readOption(ctx, "MaxDataLoss", parseLossLimit) }),
  },
  {
    name: "ReplicationKey",
    value: "BOOLEAN",
    example: "ReplicationKey=yes",
    meaning:
      "With Backup= or Restore=: the cluster provides the SSH key %t/flotilla-files/%n/replication.key. Only the standby " +
      "accepts it, and only for this service's snapshots. The templates set this option with follow=cluster.",
    read: (ctx) => ({ wantsReplicationKey: readOption(ctx, "ReplicationKey", parseBoolean) ?? false }),
  },
  {
    name: "Restore",
    value: "UNIT",
    example: "Restore=app-redis.service",
    meaning:
      "Marks this unit as the restore unit of UNIT, which must require it. It restores the data before " +
      "UNIT starts. flotillactl backup restore writes the requested snapshot ID to " +
      "/run/flotilla-restore/NAME, and the unit renames that file to NAME.done after restoring the " +
      "snapshot.",
    read: (ctx) => ({
      restores: readOption(ctx, "Restore", (text) => (isUnitName(text) ? text : undefined)),
    }),
  },
];

export const hooks: OptionHooks = {
  options,
  readUnit: (ctx) => ({
    ownState: readOwnState(ctx),
    exemptPaths: readExemptPaths(ctx),
    volumeDefinitions: readVolumeDefinitions(ctx),
    // Backup and restore units have no setup of their own: they act briefly on behalf of their service.
    ...((hasOption(ctx, "Backup") || hasOption(ctx, "Restore")) && { setup: undefined }),
  }),
  warn: checkRepositoryPassword,
  partsOf({ name, flotilla: { data } }) {
    if (!data) return [];

    const { restore, timer, archiveTimer } = derivedNames(name);
    if (!hasSnapshots(data)) return [restore];
    return [restore, timer, ...(data.archiveMs ? [archiveTimer] : [])];
  },
  // Only their timers start them.
  alsoOwnedBy({ name, flotilla: { data } }) {
    if (!data || !hasSnapshots(data)) return [];
    const { backup, archive } = derivedNames(name);
    return [backup, ...(data.archiveMs ? [archive] : [])];
  },
  isPart: isDerived,
  environmentFileOf: dataSecretOf,
};
