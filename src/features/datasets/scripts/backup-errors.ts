// restic reports a failure only as text, which differs between its versions. This file has a table of known messages,
// and turns the output of a failed backup or restore into an error with a stable code and a remedy.

import { FlotillaError } from "../../../util/error.ts";

interface Explanation {
  readonly code: string;
  readonly says: RegExp;
  readonly message: string;
  readonly hint?: string;
}

/** What the output of restic 0.14 to 0.18 and of our scripts means. The first match counts. */
const explanations: readonly Explanation[] = [
  {
    code: "restore-no-room",
    says: /restore-no-room:/,
    message: "not enough space for the copy next to the data directory",
    hint: "free up space, for example with flotillactl data delete; a restore leaves 5% of the file system unused",
  },
  {
    code: "restore-time-invalid",
    says: /restore-time:/,
    message: "the database could not be recovered to that time",
  },
  {
    code: "restore-lost",
    says: /restore-lost:/,
    message: "the service moved during the restore, or another restore replaced this one",
    hint: "run the command again",
  },
  {
    code: "restore-failed",
    says: /restore-(busy|elsewhere|incomplete|mount-point|not-home|running):/,
    message: "the snapshot was not restored",
  },
  {
    code: "backup-interrupted",
    says: /backup-interrupted:(?![\s\S]*backup-timeout:)/,
    message: "the operation was interrupted",
    hint: "the machine is shutting down, or the repository's file system was unmounted; try again later",
  },
  {
    code: "backup-no-room",
    says: /backup-no-room:/,
    message: "not enough space in /var/tmp to restore the snapshot",
    hint: "free up space in /var/tmp; Flotilla leaves 5% of the file system unused",
  },
  {
    code: "sqlite-missing",
    says: /sqlite-missing:/,
    message:
      "the SQLite databases of the snapshot cannot be checked because neither sqlite3 nor python3 is installed",
    hint: "install one of them on every machine that can run the service: apt-get install sqlite3",
  },
  {
    code: "backup-refuted",
    says: /backup-refuted:/,
    message: "the snapshot was restored but failed the unit's verification check",
    hint: "take a new snapshot with flotillactl backup run, or check an older snapshot with flotillactl backup verify --snapshot",
  },
  {
    code: "restic-missing",
    says: /restic-missing:|restic: not found/,
    message: "restic is not installed on the machine",
    hint: "install restic on every machine that can run the service: apt-get install restic",
  },
  {
    code: "backup-no-btrfs",
    says: /backup-no-btrfs:/,
    message: "btrfs is not available on the service's machine or its standby",
    hint: "use MachineMetadata= to restrict the service and its standby to machines with btrfs",
  },
  {
    code: "backup-no-subvolume",
    says: /backup-no-subvolume:/,
    message: "cannot take a btrfs snapshot of the directory",
  },
  {
    code: "backup-nested",
    says: /backup-nested:/,
    message: "the directory was not backed up because it contains a mount point",
    hint: "move the mount point elsewhere, or replace it with a plain directory",
  },
  {
    code: "backup-archiver",
    says: /postgresql-archiver:/,
    message: "PostgreSQL's WAL archiver is failing",
    hint: "the server's journal shows the error of archive_command; check the owner and the free space of the directory wal",
  },
  {
    code: "backup-changing",
    says: /backup-changing:/,
    message:
      "no consistent snapshot could be taken because a process outside the service keeps changing the directory",
    hint: "run that process as part of the service, or keep the data on btrfs, where snapshots are atomic",
  },
  {
    code: "backup-no-pause",
    says: /backup-no-pause:/,
    message: "no consistent snapshot could be taken because the service's cgroup could not be frozen",
    hint: "freezing requires cgroup v2, and fails while a process waits for unresponsive storage",
  },
  {
    code: "backup-link",
    says: /backup-link:/,
    message: "the path of the data directory contains a symbolic link",
    hint: "specify the target of the link as the data directory",
  },
  {
    code: "backup-no-init",
    says: /backup-no-init:/,
    message: "btrfs replication has no repository to initialize",
  },
  {
    code: "unit-not-loaded",
    says: /unit-not-loaded:/,
    message: "the backup unit is not loaded on the machine",
  },
  {
    code: "backup-not-running",
    says: /backup-skipped:/,
    message: "the backup was skipped because the service is not running",
  },
  {
    code: "backup-no-machine",
    says: /backup-no-machine:/,
    message: "the service has no standby machine",
    hint: "a standby is chosen among the eligible machines once the service is running and its data directory exists; check that path, flotillactl list-machines and flotillactl ready",
  },
  {
    code: "backup-unrelated",
    says: /backup-unrelated:/,
    message: "the service started with files that did not come from its repository",
    hint: "to get the repository's data, run flotillactl backup restore",
  },
  {
    code: "backup-empty",
    says: /backup-empty:/,
    message: "the directory was not backed up because it is empty",
    hint: "check the directory path; backing up an empty directory would make the latest snapshot empty",
  },
  {
    code: "backup-stale",
    says: /backup-stale:/,
    message: "the directory was not backed up because it does not hold the service's latest data",
    hint: "run flotillactl history to see where the service last ran; to continue with this data, see docs/guides/disaster-recovery.md",
  },
  {
    code: "backup-repository-taken",
    says: /backup-repository-taken:/,
    message: "the repository already contains snapshots of another service",
    hint: "use a separate repository for each service; if the service was renamed, retag its snapshots with restic tag --set NAME",
  },
  {
    code: "backup-password",
    says: /wrong password or no key found|Resolving password failed|empty password/i,
    message: "the repository password is wrong or missing",
    hint: "correct RESTIC_PASSWORD in the secret file, then apply the service again; without Data=, run flotillactl load --replace on its backup and restore units",
  },
  {
    code: "backup-repository-unnamed",
    says: /Please specify repository location/,
    message: "no repository location is configured",
    hint: "name it in DataBackup= or as RESTIC_REPOSITORY= in the secret file, then apply the service again; the template backup.service takes --set repository=",
  },
  {
    code: "backup-store-denied",
    says: /Access ?Denied|SignatureDoesNotMatch|InvalidAccessKeyId|signature we calculated|Access Key Id you provided|401 Unauthorized|403 Forbidden|Host key verification failed|Permission denied \(/i,
    message: "the storage backend denied access",
    hint: "check the backend credentials in the unit's secret file; for SFTP, check the SSH key and the host key",
  },
  {
    code: "backup-no-snapshot",
    says: /backup-no-snapshot:|no snapshot found|no matching ID|invalid id|failed to find snapshot/i,
    message: "snapshot not found",
    hint: "run flotillactl backup list to see the available snapshots",
  },
  {
    code: "backup-store-full",
    says: /backup-pool-reserve:/,
    message: "the standby's pool has no space for the replica",
    hint: "flotillactl data list shows what takes the space; delete data, or raise the pool's size in cluster.toml and run flotillactl bootstrap",
  },
  {
    code: "backup-store-full",
    says: /no space left|disk quota exceeded|Insufficient Storage|507 |QuotaExceeded|StorageFull/i,
    message: "the repository's storage is full",
    hint: "free up space, or keep fewer snapshots",
  },
  {
    code: "backup-damaged",
    says: /backup-damaged:|ciphertext verification failed|invalid data returned|repository contains errors|LoadIndex returned errors|There were \d+ errors|pack \w+: does not exist/i,
    message: "the repository is damaged: the snapshot cannot be fully restored",
    hint: "the cluster rebuilds the replica on a standby; otherwise, check an older snapshot with flotillactl backup verify --snapshot, then switch to a new repository; keep the damaged repository for recovery with restic",
  },
  {
    code: "backup-failed",
    says: /send ioctl failed with -5/,
    message: "a file of the service cannot be read, because its disk has damaged it",
    hint: "btrfs scrub names the file in the kernel log; copy it from another directory that flotillactl data list shows, or restore a backup",
  },
  {
    code: "backup-damaged",
    says: /cannot find parent subvolume|tar: .*Input\/output error/,
    message: "the snapshots on the standby are damaged or were modified",
    hint: "rename DIRECTORY.copies on the standby; the next backup then sends a full snapshot",
  },
  {
    code: "backup-unreachable",
    says: /^ssh: connect to host|backup-disconnected:/m,
    message: "the standby machine is unreachable",
    hint: "flotillactl list-units --fields unit,backup shows the standby; if it is permanently lost, run flotillactl machine confirm-dead",
  },
  {
    code: "backup-exists",
    says: /config file already exists|already initialized|repository master key and config already initialized/i,
    message: "the repository already exists",
  },
  {
    code: "backup-locked",
    says: /repository is already locked/i,
    message: "the repository is locked by another process",
    hint: "wait for that process; if it has died, its lock expires after 30 minutes, or you can run restic unlock --remove-all",
  },
  {
    code: "backup-unreachable",
    says: /unable to open (config file|repository)|create repository at|unable to create lock|unable to start the sftp session|error talking HTTP|backup-silent:|connection refused|connection reset|connection timed out|network is unreachable|no such host|no route to host|i\/o timeout|Is there a repository|(repository|bucket) does not exist|permission denied/i,
    message: "the repository is unreachable or does not exist",
    hint: "create a new repository with flotillactl backup init; for an existing repository, check that the machine can reach its storage",
  },
  {
    code: "backup-store-failing",
    says: /server response unexpected: 5\d\d|returned error, retrying/i,
    message: "the storage backend reported read or write errors: it may be full or faulty",
    hint: "check the storage backend; restic retries for up to 15 minutes, or until the backup unit times out",
  },
  {
    code: "backup-not-allowed",
    says: /Assertion failed|asserts failed/,
    message: "the backup unit is currently not allowed to run on the machine",
    hint: "check that the service is running (flotillactl list-units) and that the machine is ready (flotillactl list-machines)",
  },
  {
    code: "backup-timeout",
    says: /backup-timeout:|result 'timeout'|timed out/i,
    message: "the operation timed out, or the storage backend is not responding",
    hint: "check the storage backend, or increase --timeout; a unit from the template backup.service also ends after its limit_s",
  },
];

/** An error with a stable code for restic's output, whose last lines are the cause. */
export function explainBackup(output: string, at: string): FlotillaError {
  const found = explanations.find(({ says }) => says.test(output));
  const cause = new Error(lastLines(output, found?.says));
  const { code, message, hint } = found ?? { code: "backup-failed", message: "the backup operation failed" };
  return new FlotillaError(code, message, { at, cause, hint });
}

const LINES_MAX = 5;

/** Always includes the line that explains the failure, however many lines of systemd follow it. */
function lastLines(output: string, says: RegExp | undefined): string {
  const lines = output
    .split("\n")
    .map((line) => line.trim())
    // A listing that fails still prints its empty array.
    .filter((line) => line !== "" && line !== "[]");

  const explaining = lines.findLastIndex((line) => says?.test(line));
  return lines
    .filter((_, index) => index === explaining || index >= lines.length - LINES_MAX)
    .join("; ")
    .slice(-1_000);
}
