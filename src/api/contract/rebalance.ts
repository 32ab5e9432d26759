import { z } from "zod";
import { flag, machineRef, type Of, revision, unitName } from "./words.ts";

/** Most moves in one plan. For each of them the leader examines all groups. */
export const maxMoves = 100;

export const rebalanceQuery = z.object({
  max: z.coerce.number().int().min(1).max(maxMoves).default(10).describe("most groups that may move"),
  acceptDataLoss: flag.default(false).describe("1: also plan moves that lose data"),
});
export const rebalanceAnswer = z.strictObject({
  revision,
  moves: z
    .array(
      z.strictObject({
        units: z.array(unitName).describe("a whole group"),
        from: machineRef,
        to: machineRef,
        reason: z.string(),
      }),
    )
    .describe("in the order in which to make them"),
  dataLoss: z
    .array(z.string())
    .optional()
    .describe("why services were left out of the plan; with `acceptDataLoss`, the data that the plan loses"),
});
export type RebalanceAnswer = Of<typeof rebalanceAnswer>;
