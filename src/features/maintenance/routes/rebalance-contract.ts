import { z } from "zod";
import { flag, leftBehind, machineRef, type Of, revision, unitName } from "../../../api/contract/words.ts";

/** Most moves in one plan. For each of them the leader examines all groups. */
export const maxMoves = 100;

export const rebalanceQuery = z.object({
  max: z.coerce
    .number()
    .int()
    .min(1)
    .max(maxMoves)
    .default(10)
    .describe("the maximum number of groups to move"),
  acceptDataLoss: flag.default(false).describe("1: also plan moves that lose data"),
});
export const rebalanceAnswer = z.strictObject({
  revision,
  moves: z
    .array(
      z.strictObject({
        units: z.array(unitName).describe("the units of one group"),
        from: machineRef,
        to: machineRef,
        reason: z.string(),
        leftBehind,
      }),
    )
    .describe("the moves, in execution order"),
  dataLoss: z
    .array(z.string())
    .optional()
    .describe(
      "why services were excluded from the plan; with `acceptDataLoss`, the data that the plan loses",
    ),
});
export type RebalanceAnswer = Of<typeof rebalanceAnswer>;
