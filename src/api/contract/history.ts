import { z } from "zod";
import { instant, machineRef, type Of, revision, unitName } from "./words.ts";

// The part of the contract about where a unit was.

export const historyEntryView = z
  .strictObject({
    machine: machineRef.describe("the machine, with its address at that time and its current name"),
    since: instant.describe("when the unit was placed on the machine, before it was started"),
    reason: z.string().nullable().describe("why the unit was placed on the machine; null if not recorded"),
    until: instant
      .nullable()
      .describe("when the unit was released from the machine; null for the current placement"),
    why: z.string().nullable().describe("why the unit left the machine"),
    proof: z
      .enum(["stopped", "new-boot", "fence-device", "lease-bound", "operator"])
      .nullable()
      .describe("the kind of proof that the unit no longer runs on the machine"),
    proven: z.string().nullable().describe("a description of the proof"),
    awayMs: z
      .number()
      .nullable()
      .describe(
        "the downtime before this placement, counted from when the previous machine became suspect, the move was committed, or the unit was stopped; excludes the start time; null if the unit was new or was not meant to run",
      ),
    missingMs: z
      .number()
      .optional()
      .describe(
        "the data loss window of the snapshot that this placement started from: the time from the start of the snapshot until the unit was last seen running; absent if no snapshot was restored or the window is unknown",
      ),
  })
  .describe("a placement of the unit; times come from the leaders' clocks");
export const historyAnswer = z.strictObject({
  revision,
  unit: unitName,
  isGlobal: z.boolean().describe("true for a global unit, which has no placement history"),
  stays: z.array(historyEntryView).describe("the last ten placements, oldest first"),
});

export type HistoryEntryView = Of<typeof historyEntryView>;
export type HistoryAnswer = Of<typeof historyAnswer>;
