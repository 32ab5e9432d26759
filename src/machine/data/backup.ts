import { FlotillaError } from "../../error.ts";
import { runAsRoot } from "../ssh/exec.ts";
import { type ConnectOptions, overSsh } from "../ssh/ssh.ts";
import { type BackupDeed, backupCommand } from "./backup-script.ts";

/** A list of some ten thousand snapshots. */
const OUTPUT_BYTES_MAX = 8 * 2 ** 20;
/** How much later than the machine itself we give up, in milliseconds. */
const GRACE_MS = 10_000;

/**
 * Does something with a unit's backups on its machine, over its own connection, and returns the output. The gate of an
 * exclusive unit still decides whether it may start, as for a timer.
 * Rejects with "backup-...", "restic-missing", "unit-not-loaded", "timeout", "output-too-long" or why there is no connection.
 */
export const doBackup = (
  connect: ConnectOptions,
  unit: string,
  deed: BackupDeed,
  limitS: number,
): Promise<string> =>
  overSsh(connect, async (connection) => {
    const limits = { limitMs: limitS * 1_000 + GRACE_MS, outputBytesMax: OUTPUT_BYTES_MAX };
    const argv = backupCommand(unit, deed, limitS);
    const { exitCode, stdout, stderr } = await runAsRoot(connection, argv, limits);
    if (exitCode === 0) return stdout;
    throw explainBackup(`${stdout}\n${stderr}`, connection.at);
  });

interface Explanation {
  readonly code: string;
  readonly says: RegExp;
  readonly message: string;
  readonly hint?: string;
}

/** What the output of restic 0.14 to 0.18 and of our scripts means. The first match counts. */
const explanations: readonly Explanation[] = [
  {
    code: "backup-interrupted",
    says: /backup-interrupted:(?![\s\S]*backup-timeout:)/,
    message: "it was stopped before its end",
    hint: "the machine shuts down, or the disk of the repository is unmounted: try again later",
  },
  {
    code: "backup-no-room",
    says: /backup-no-room:/,
    message: "there is no room for a copy of the snapshot in /var/tmp",
    hint: "a twentieth of that disk stays free; make room there",
  },
  {
    code: "backup-refuted",
    says: /backup-refuted:/,
    message: "the snapshot was restored, and the unit's own check of it has failed",
    hint: "backup run takes a new snapshot; backup verify --snapshot tries an older one",
  },
  {
    code: "restic-missing",
    says: /restic-missing:|restic: not found/,
    message: "there is no restic on the machine",
    hint: "install it on every machine that the service may be placed on: apt-get install restic",
  },
  {
    code: "backup-no-btrfs",
    says: /backup-no-btrfs:/,
    message: "a machine has no btrfs for the copies",
    hint: "MachineMetadata= of the service keeps it and its copies on machines that have it",
  },
  {
    code: "backup-no-subvolume",
    says: /backup-no-subvolume:/,
    message: "no snapshot can be made of the directory",
  },
  {
    code: "backup-nested",
    says: /backup-nested:/,
    message: "the directory has a subvolume or a mount in it, and was not saved",
    hint: "move that out of the directory, or make it a plain directory",
  },
  {
    code: "backup-no-init",
    says: /backup-no-init:/,
    message: "this backup has no repository to make",
  },
  {
    code: "unit-not-loaded",
    says: /unit-not-loaded:/,
    message: "the unit that saves it is not on the machine",
  },
  {
    code: "backup-not-running",
    says: /backup-skipped:/,
    message: "the service did not run any more, and was not saved",
  },
  {
    code: "backup-no-machine",
    says: /backup-no-machine:/,
    message: "no other machine keeps copies of it now",
    hint: "one is chosen where the service may run and once it does: flotillactl list-machines, flotillactl ready",
  },
  {
    code: "backup-empty",
    says: /backup-empty:/,
    message: "the directory is empty, and was not saved",
    hint: "an empty directory would become the latest snapshot",
  },
  {
    code: "backup-stale",
    says: /backup-stale:/,
    message: "the directory is older than the newest data of the service, and was not saved",
    hint: "flotillactl history shows where the service was; docs/guides/disaster-recovery.md says how to go on with these data",
  },
  {
    code: "backup-repository-taken",
    says: /backup-repository-taken:/,
    message: "another service has snapshots in this repository, and this one does not save there",
    hint: "give each service a repository of its own; if those are its own of a former name: restic tag --set NAME",
  },
  {
    code: "backup-password",
    says: /wrong password or no key found|Resolving password failed|empty password/i,
    message: "the password of the repository is wrong, or there is none",
    hint: "correct RESTIC_PASSWORD in the secret file, then run flotillactl load --replace on both the backup and the restore unit",
  },
  {
    code: "backup-repository-unnamed",
    says: /Please specify repository location/,
    message: "nothing says where the repository is",
    hint: "render the unit with --set repository=..., or put RESTIC_REPOSITORY= into its secret file; then submit it with --replace",
  },
  {
    code: "backup-store-denied",
    says: /Access ?Denied|SignatureDoesNotMatch|InvalidAccessKeyId|401 Unauthorized|403 Forbidden|Host key verification failed|Permission denied \(/i,
    message: "the store refuses access",
    hint: "check the credentials beside RESTIC_PASSWORD in the unit's secret file, and the keys of an sftp store",
  },
  {
    code: "backup-no-snapshot",
    says: /backup-no-snapshot:|no snapshot found|no matching ID|invalid id|failed to find snapshot/i,
    message: "there is no such snapshot",
    hint: "flotillactl backup list shows those that there are",
  },
  {
    code: "backup-store-full",
    says: /no space left|disk quota exceeded|Insufficient Storage|507 |QuotaExceeded|StorageFull/i,
    message: "the store of the repository is full",
    hint: "make room there, or keep fewer snapshots",
  },
  {
    code: "backup-damaged",
    says: /backup-damaged:|ciphertext verification failed|invalid data returned|repository contains errors|LoadIndex returned errors|There were \d+ errors|pack \w+: does not exist/i,
    message: "the repository is damaged: the snapshot cannot be brought back whole",
    hint: "backup verify --snapshot tries an older one; then start anew with another repository, and keep this one for what restic can still get out of it",
  },
  {
    code: "backup-damaged",
    says: /cannot find parent subvolume|tar: .*Input\/output error/,
    message: "the snapshots on the other machine are damaged, or were changed",
    hint: "rename DIRECTORY.copies there: the next run copies the whole",
  },
  {
    code: "backup-unreachable",
    says: /^ssh: connect to host/m,
    message: "the machine that keeps the copies cannot be reached",
    hint: "flotillactl list-units --fields unit,backup names it; if it is gone for good: flotillactl machine confirm-dead",
  },
  {
    code: "backup-exists",
    says: /config file already exists|already initialized|repository master key and config already initialized/i,
    message: "the repository is there already",
  },
  {
    code: "backup-locked",
    says: /repository is already locked/i,
    message: "somebody else has locked the repository",
    hint: "a repository belongs to one service alone",
  },
  {
    code: "backup-unreachable",
    says: /unable to open (config file|repository)|create repository at|unable to create lock|unable to start the sftp session|error talking HTTP|backup-silent:|connection refused|connection reset|connection timed out|network is unreachable|no such host|no route to host|i\/o timeout|Is there a repository|repository does not exist|permission denied/i,
    message: "the repository cannot be reached, or does not exist",
    hint: "flotillactl backup init makes a new one, once; else see whether its store can be reached from the machine",
  },
  {
    code: "backup-store-failing",
    says: /server response unexpected: 5\d\d|returned error, retrying/i,
    message: "the store fails to read or write: it may be full or broken",
    hint: "check the store; restic keeps trying for 15 minutes, and its unit for limit_s",
  },
  {
    code: "backup-not-allowed",
    says: /Assertion failed|asserts failed/,
    message: "the unit that saves it may not run there now",
    hint: "flotillactl list-units shows whether its service runs, and list-machines whether the machine is ready",
  },
  {
    code: "backup-timeout",
    says: /backup-timeout:|result 'timeout'|timed out/i,
    message: "it took too long, or the store does not answer",
    hint: "--timeout gives it more time; limit_s= of the template for a run",
  },
];

/** An error with a stable code for restic's output, whose last lines are the cause. */
export function explainBackup(output: string, at: string): FlotillaError {
  const found = explanations.find(({ says }) => says.test(output));
  const cause = new Error(lastLines(output, found?.says));
  const { code, message, hint } = found ?? { code: "backup-failed", message: "it did not succeed" };
  return new FlotillaError(code, message, { at, cause, hint });
}

const LINES_MAX = 5;

/** The line that explains the failure is among them, however much systemd says after it. */
function lastLines(output: string, says: RegExp | undefined): string {
  const lines = output
    .split("\n")
    .map((line) => line.trim())
    .filter((line) => line !== "");
  const explaining = lines.findLastIndex((line) => says?.test(line));
  return lines
    .filter((_, index) => index === explaining || index >= lines.length - LINES_MAX)
    .join("; ")
    .slice(-1_000);
}
