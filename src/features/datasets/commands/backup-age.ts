// Formats the age of a unit's last backup and verification, for the columns of listings.

import { callMachine } from "../../../cli/machines/names.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import type { BackupView } from "../routes/backup-view.ts";

/** Age of the last successful backup in seconds, by the local clock; null if there is none. */
export const backupAgeS = ({ at }: Pick<BackupView, "at">, nowMs: number): number | null =>
  at === null ? null : Math.max(0, Math.round((nowMs - Date.parse(at)) / 1000));

/** `3 d`, `3 d (failed since)`, `never`; empty for a unit without backups. */
export function formatVerified(backup: BackupView | undefined, nowMs: number): string {
  if (backup === undefined) return "";

  const { verifiedAt: at, problem } = backup;
  const ageS = backupAgeS({ at }, nowMs);
  const failure = problem === null ? "" : ageS === null ? " (failed)" : " (last attempt failed)";
  return `${ageS === null ? "never" : formatTimeSpan(ageS * 1000)}${failure}`;
}

/** `4 s`, `4 s on m2`, `3 h (late)`, `never (late)`; empty for a unit without backups. */
export function formatBackup(backup: BackupView | undefined, nowMs: number): string {
  if (backup === undefined) return "";

  const ageS = backupAgeS(backup, nowMs);
  const where = ageS !== null && backup.copiedTo ? ` on ${callMachine(backup.copiedTo)}` : "";
  const none = backup.isUndated ? "unknown" : "never";
  return `${ageS === null ? none : formatTimeSpan(ageS * 1000)}${where}${backup.isLate ? " (late)" : ""}`;
}
