import { z } from "zod";
import { machineRef, type Of, unitName } from "../../../api/contract/words.ts";
import { backupView } from "./backup-view.ts";

/** Longest time for one action, in seconds. */
export const maxBackupSeconds = 86_400;

const snapshotId = z.string().regex(/^(latest|[0-9a-f]{4,64})$/, "must be `latest` or a snapshot ID");

const limitS = z.int().min(1).max(maxBackupSeconds).default(600).describe("timeout in seconds");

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
  limitS,
});

export const backupAnswer = z.strictObject({
  unit: unitName.describe("the service that is backed up"),
  by: unitName.describe("the backup unit"),
  machine: machineRef.describe("the machine on which the action ran"),
  launched: z.array(unitName).describe("launched units that are down during a restore"),
  output: z.string().describe("output of the action"),
  checked: z
    .array(z.string())
    .optional()
    .describe("only for verify: what was checked, such as `bytes only` or `the PostgreSQL database`"),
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

export const restoreIntoRequest = z.strictObject({
  unit: unitName.describe("the service whose snapshot is read, or its backup unit"),
  into: unitName.describe("the service whose data are replaced"),
  do: z
    .enum(["check", "stage", "swap", "keep", "revert"])
    .describe(
      "`check`: fail unless the services match; `stage`: copy the snapshot next to the directory of `into`; `swap`: replace that directory while the service is stopped, or at once for a replica set; `keep`: finish after a single service has started; `revert`: undo `stage`, and `swap` of a stopped single service",
    ),
  attempt: z
    .string()
    .regex(/^[0-9a-f]{8,32}$/, "must be 8 to 32 hexadecimal digits")
    .describe("a random ID that is the same in all steps of one restore"),
  snapshot: snapshotId.default("latest").describe("for `stage`"),
  time: z.iso
    .datetime({ offset: true })
    .optional()
    .describe("for `check` and `stage`: recover PostgreSQL to this point in time"),
  limitS,
});

export const restoreIntoAnswer = z.strictObject({
  unit: unitName.describe("the service whose data are replaced"),
  machine: machineRef.describe("its machine"),
  launched: z.array(unitName).describe("launched units that are down during `swap`"),
  mounts: z
    .array(z.strictObject({ name: unitName, desired: z.enum(["inactive", "loaded"]) }))
    .describe("mounts that would stop with the service, and must be launched from `stage` to the last step"),
});

export type RestoreIntoRequest = z.input<typeof restoreIntoRequest>;
export type RestoreIntoAnswer = Of<typeof restoreIntoAnswer>;
export type BackupRequest = z.input<typeof backupRequest>;
export type BackupAnswer = Of<typeof backupAnswer>;
