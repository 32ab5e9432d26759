import type { FlotillaOption } from "../../../core/unit/fleet-option-table.ts";

/** The options of `[X-Flotilla]` with which a service declares its data: see data.ts. */
const options: readonly FlotillaOption[] = [
  {
    name: "Data",
    value: "DIRECTORY",
    repeat: "adds",
    example: "Data=/var/lib/app",
    meaning:
      "A directory that holds the service's data. The cluster backs it up, verifies the backup weekly, " +
      "and restores it when the service starts on a machine without the latest data. It must not be a " +
      "mount point. Several directories are saved as one snapshot; a replica set has only one. Implies Exclusive=yes.",
  },
  {
    name: "DataKind",
    value: "KIND",
    repeat: "replaces",
    example: "DataKind=postgresql (or files, redis, redis-rdb, mariadb, freeze)",
    meaning:
      "How the first data directory is saved consistently: files (the default; any files, including SQLite databases), redis, " +
      "redis-rdb, postgresql, mariadb or freeze.",
  },
  {
    name: "DataBackup",
    value: "REPOSITORY|yes|no",
    repeat: "replaces",
    example: "DataBackup=/srv/nas/backups/app",
    meaning:
      "The restic repository for Data=. Every machine must be able to reach it, and no other service may " +
      "use it. The cluster initializes it. With yes, the repository is RESTIC_REPOSITORY from the secret " +
      "file.",
  },
  {
    name: "DataStandby",
    value: "yes|no|btrfs|restic",
    repeat: "replaces",
    example: "DataStandby=yes (or btrfs, restic)",
    meaning:
      "Replicates Data= to the disk of the failover target. yes uses btrfs if the directory is in the pool or on btrfs on every eligible machine, and " +
      "otherwise restic. It can be combined with DataBackup=.",
  },
  {
    name: "DataSecret",
    value: "FILE",
    repeat: "replaces",
    example: "DataSecret=restic.env",
    meaning:
      "The secret file, in the unit file's directory, that sets RESTIC_PASSWORD= and the repository's " +
      "credentials. Default: restic.env.",
  },
  {
    name: "DataInterval",
    value: "TIME",
    repeat: "replaces",
    example: "DataInterval=30s",
    meaning:
      "The time between snapshots, at least 1s. Default: 1min. MaxDataLoss= defaults to five intervals, and at least 1min.",
  },
  {
    name: "DataBackupInterval",
    value: "TIME",
    repeat: "replaces",
    example: "DataBackupInterval=1h",
    format: 8,
    meaning:
      "With both DataBackup= and DataStandby=: the time between backups, while DataInterval= applies to replication. Default: 15min.",
  },
  {
    name: "DataKeep",
    value: "PERIOD=COUNT...|all",
    repeat: { per: "period" },
    example: "DataKeep=last=20 hourly=24 daily=14",
    meaning:
      "The snapshots to keep. PERIOD is last, hourly, daily, weekly, monthly or yearly. Default: last=20 hourly=24 daily=14.",
  },
  {
    name: "DataHook",
    value: "STEP COMMAND",
    repeat: { per: "step" },
    meaning:
      "A shell command that replaces one hook of DataKind=. It runs as root; specifiers are not expanded. " +
      "The before and after hooks run around each backup, with the first data directory in $BACKUP_DIRECTORY. " +
      "The restore and verify hooks run in a restored directory, possibly while the service is running, " +
      "and must not change anything outside it.",
  },
];

export const dataOptionTable: readonly FlotillaOption[] = options.map((option) => ({
  format: 7,
  ...option,
  isForPlacement: true,
}));
