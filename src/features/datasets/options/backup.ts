// Reads the options that make a unit the backup unit of a service. It also checks that restic will get a password, so
// that a missing one is reported at submission and not at the first backup.

import type { Attachment } from "../../../core/unit/attachment.ts";
import {
  attachedFile,
  environmentFilesOf,
  parseEnvironmentFile,
} from "../../../core/unit/environment-file.ts";
import { isUnitName } from "../../../core/unit/name.ts";
import { invalidOption, type OptionContext, readOption } from "../../../core/unit/option.ts";
import {
  contextOf,
  fault,
  lastOf,
  listOf,
  type ParseContext,
  wordsOf,
} from "../../../core/unit/parse-context.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { parseTimeSpan, splitWords } from "../../../core/unit/values.ts";
import { FlotillaError } from "../../../util/error.ts";

/** The options of a backup unit. */
export interface BackupOptions {
  readonly of: string;
  readonly maxAgeMs: number | undefined;
  /** How long after a verification the next one is due; undefined: none is made automatically. */
  readonly verifyMs: number | undefined;
  /** restic's repository, if the unit file names it. It may also be in a secret file. */
  readonly repository: string | undefined;
  /** It can save a stopped service: it sets BACKUP_STOPPED=no, which the cluster changes to yes for such a run. */
  readonly isForStopped: boolean;
  /** Its command has an --exclude option, so a snapshot may lack files of the directory. */
  readonly excludesFiles: boolean;
  /** It replicates to a standby, which the cluster chooses: it sets BACKUP_COPY=. */
  readonly isForMachine: boolean;
  /** It is made for short intervals: it skips unchanged data, and runs as one process. It sets BACKUP_FREQUENT=yes. */
  readonly isFrequent?: true;
}

const section = "X-Flotilla";

const positiveSpan = (text: string): number | undefined => parseTimeSpan(text) || undefined;

/** The value of a variable of Environment= that holds an absolute path. */
export function variableOf(ctx: ParseContext, name: string): string | undefined {
  const words = wordsOf(ctx, listOf(ctx, "Service", "Environment"), "drop");
  return words.findLast(({ text }) => text.startsWith(`${name}=/`))?.text.slice(name.length + 1);
}

export function readBackup(ctx: OptionContext): BackupOptions | undefined {
  const of = readOption(ctx, "Backup", (text) => (isUnitName(text) ? text : undefined));
  const maxAgeMs = readOption(ctx, "BackupMaxAge", positiveSpan);
  const verifyMs = readOption(ctx, "BackupVerify", positiveSpan);
  const words = wordsOf(ctx, listOf(ctx, "Service", "Environment"), "drop").map(({ text }) => text);
  const repository = words.findLast((word) => /^RESTIC_REPOSITORY=./.test(word))?.replace(/^[^=]*=/, "");

  if (of !== undefined) {
    return {
      ...{ of, maxAgeMs, verifyMs, repository },
      isForStopped: words.includes("BACKUP_STOPPED=no"),
      excludesFiles: listOf(ctx, "Service", "ExecStart").some(({ value }) =>
        splitWords(value, "drop")?.some((word) => /^--i?exclude/.test(word)),
      ),
      isForMachine: words.includes("BACKUP_COPY="),
      ...(words.includes("BACKUP_FREQUENT=yes") && { isFrequent: true }),
    };
  }

  for (const key of ["BackupMaxAge", "BackupVerify"]) {
    const line = lastOf(ctx, section, key)?.line;
    const hint = "specify the unit to back up, for example Backup=app-redis.service";
    if (line !== undefined) throw invalidOption(ctx, line, `${key}= has no effect without Backup=`, hint);
  }

  return undefined;
}

/** systemd shows the text and the variables of a unit to every user. */
export function checkRepositoryPassword(ctx: ParseContext): void {
  const assignments = [...listOf(ctx, section, "DataBackup"), ...listOf(ctx, "Service", "Environment")];
  for (const { key, value, line } of assignments) {
    if (!/(^DataBackup|\bRESTIC_REPOSITORY)=\S*:\/\/[^\s/:]*:[^\s/]*@/.test(`${key}=${value}`)) continue;
    const remedy = `set RESTIC_REPOSITORY in the secret file${key === "DataBackup" ? ", and DataBackup=yes" : " instead"}`;
    fault(ctx, line, `every user of the machine can read the repository's password in ${key}=: ${remedy}`);
  }
}

export const dataSecretOf = (unit: Unit): Attachment | undefined =>
  attachedFile(unit, (unit.flotilla.primary?.data ?? unit.flotilla.data)?.secret);

/** @throws FlotillaError `backup-password` if the unit's backups cannot get a password for restic */
export function refuseMissingPassword(unit: Unit): void {
  const files = resticFilesOf(unit).map(({ name, text }) => ({ name, ...parseEnvironmentFile(text) }));
  const names = ["RESTIC_PASSWORD", "RESTIC_PASSWORD_FILE", "RESTIC_PASSWORD_COMMAND"];
  const [first] = files;
  if (!first || files.some(({ variables }) => names.some((name) => variables.get(name)))) return;

  throw new FlotillaError("backup-password", `${first.name} sets no password for the backups`, {
    at: unit.name,
    hint: "add the line RESTIC_PASSWORD='PASSWORD' to that file",
  });
}

/** The files that must provide the password; none if it may come from elsewhere. */
function resticFilesOf(unit: Unit): Attachment[] {
  const secret = dataSecretOf(unit);
  if (secret) return [secret];
  if (unit.flotilla.backup === undefined && unit.flotilla.restores === undefined) return [];

  const ctx = contextOf(unit);
  const environment = listOf(ctx, "Service", "Environment").map(({ value }) => value);

  // Only the shipped templates define BACKUP_RESTIC.
  if (!environment.some((value) => value.includes("BACKUP_RESTIC="))) return [];
  if (environment.some((value) => value.includes("RESTIC_PASSWORD"))) return [];

  const files = environmentFilesOf(unit, ctx);
  return files.every((file) => file !== undefined) ? files : [];
}
