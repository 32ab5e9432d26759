import { z } from "zod";
import { backupView } from "./unit.ts";
import { machineRef, type Of, unitName } from "./words.ts";

/** Longest time for one action, in seconds. */
export const maxBackupSeconds = 86_400;

const snapshotId = z.string().regex(/^(latest|[0-9a-f]{4,64})$/, "`latest`, or an id as list shows it");

export const backupRequest = z.strictObject({
  unit: unitName.describe("the unit that is saved, or the one that saves it"),
  do: z
    .enum(["init", "list", "run", "verify", "ask", "asked", "withdraw"])
    .describe(
      "`ask`: restore that snapshot at the next start; `asked`: which snapshot was restored so; `withdraw`: cancel `ask`",
    ),
  snapshot: snapshotId.optional().describe("for verify and ask; left out: the latest"),
  time: z.iso
    .datetime({ offset: true })
    .optional()
    .describe(
      "for ask: recover PostgreSQL to this point in time; for list: fail unless the unit supports that",
    ),
  limitS: z.int().min(1).max(maxBackupSeconds).default(600).describe("time limit, in seconds"),
});

export const backupAnswer = z.strictObject({
  unit: unitName.describe("the unit that is saved"),
  by: unitName.describe("the unit that saves it"),
  machine: machineRef.describe("where this was done"),
  launched: z.array(unitName).describe("launched units that are down during a restore"),
  output: z.string().describe("output of the action"),
  backup: backupView.optional().describe("only for list"),
  snapshots: z
    .array(
      z.strictObject({
        id: z.string(),
        time: z.string().describe("when the run began"),
        host: z.string(),
        bytes: z
          .number()
          .nullable()
          .describe("size of all files; null: restic does not say it (before 0.17)"),
      }),
    )
    .describe("oldest first; only for list and ask"),
});

export type BackupRequest = z.input<typeof backupRequest>;
export type BackupAnswer = Of<typeof backupAnswer>;
