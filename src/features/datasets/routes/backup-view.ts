// The schema in which the API shows the backups of a unit.

import { z } from "zod";
import { machineRef, type Of } from "../../../api/contract/common.ts";

export const backupView = z
  .strictObject({
    by: z.string().describe("the backup unit, which names this unit in Backup="),
    at: z.iso
      .datetime()
      .nullable()
      .describe("when the last successful backup started; null if there is no backup yet"),
    isUndated: z
      .literal(true)
      .optional()
      .describe("there is a backup, but `at` is null because a wrong clock has made its age unknown"),
    isLate: z.boolean().describe("true if the backup is older than BackupMaxAge="),
    failingSince: z.iso
      .datetime()
      .optional()
      .describe("the time since which every backup has failed; absent if the last backup did not fail"),
    copiedTo: machineRef
      .optional()
      .describe(
        "the standby machine that stores the snapshots; absent if they are in an external repository",
      ),
    lacksStandby: z
      .literal(true)
      .optional()
      .describe("the snapshots are meant for a standby, but the service has none"),
    verifiedAt: z.iso
      .datetime()
      .nullable()
      .describe("when a snapshot was last verified successfully; null if never"),
    verifiedSnapshot: z.string().nullable().describe("the snapshot that was last verified successfully"),
    problem: z
      .string()
      .nullable()
      .describe("why the last verification failed; null if it succeeded or has never run"),
  })
  .describe("the last successful backup");

export type BackupView = Of<typeof backupView>;
