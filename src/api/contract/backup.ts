import { z } from "zod";
import { backupView } from "./backup-view.ts";
import { machineRef, type Of, unitName } from "./words.ts";

/** Longest time for one action, in seconds. */
export const maxBackupSeconds = 86_400;

const snapshotId = z.string().regex(/^(latest|[0-9a-f]{4,64})$/, "must be `latest` or a snapshot ID");

export const backupRequest = z.strictObject({
  unit: unitName.describe("the service or its backup unit"),
  do: z
    .enum(["init", "list", "run", "verify", "ask", "asked", "withdraw"])
    .describe(
      "`ask`: restore the snapshot at the next start, or at once for a replica set; `asked`: report which requested snapshot was restored; `withdraw`: cancel `ask`",
    ),
  snapshot: snapshotId.optional().describe("for `verify` and `ask`; default: the latest snapshot"),
  time: z.iso
    .datetime({ offset: true })
    .optional()
    .describe(
      "for `ask`: recover PostgreSQL to this point in time; for `list`: fail unless the unit supports point-in-time recovery",
    ),
  limitS: z.int().min(1).max(maxBackupSeconds).default(600).describe("timeout in seconds"),
});

export const backupAnswer = z.strictObject({
  unit: unitName.describe("the service that is backed up"),
  by: unitName.describe("the backup unit"),
  machine: machineRef.describe("the machine on which the action ran"),
  launched: z.array(unitName).describe("launched units that are down during a restore"),
  output: z.string().describe("output of the action"),
  backup: backupView.optional().describe("only for list"),
  snapshots: z
    .array(
      z.strictObject({
        id: z.string(),
        time: z.string().describe("when the backup started"),
        host: z.string(),
        bytes: z.number().nullable().describe("total size of the files; null with restic before 0.17"),
      }),
    )
    .describe("oldest first; only for list and ask"),
});

export type BackupRequest = z.input<typeof backupRequest>;
export type BackupAnswer = Of<typeof backupAnswer>;
