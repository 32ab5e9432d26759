import { z } from "zod";
import { acceptDataLoss, type Of, revision, unitName } from "./words.ts";

export const replicationView = z
  .strictObject({
    template: z.string().describe("the name of the replica set"),
    role: z
      .enum(["primary", "standby", "catching-up", "rebuilding", "waiting", "down", "unknown"])
      .describe(
        "`standby`: in sync, and able to take over; `rebuilding`: being rewound, cloned or initialized; `waiting`: running without a primary to follow",
      ),
    lagBytes: z.number().optional().describe("how far a connected standby is behind the primary"),
    problem: z.string().optional().describe("the last failure of the instance's hook or rebuild"),
    noPrimary: z.string().optional().describe("why the replica set has no primary"),
  })
  .describe("present for an instance of a template with PrimaryHook=");

export const switchoverRequest = z.strictObject({
  to: unitName.optional().describe("the instance to promote; default: the standby with the least lag"),
  acceptDataLoss,
});
export const switchoverAnswer = z.strictObject({
  revision,
  to: unitName.describe("the instance that is being promoted"),
  isChanged: z.boolean().describe("false if it was the primary already"),
});

export type ReplicationView = Of<typeof replicationView>;
