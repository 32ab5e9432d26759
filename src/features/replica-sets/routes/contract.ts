import { z } from "zod";

export const replicationView = z
  .strictObject({
    template: z.string().describe("the name of the replica set"),
    role: z
      .enum(["primary", "standby", "catching-up", "rebuilding", "waiting", "down", "unknown"])
      .describe(
        "`standby`: in sync, and able to take over; `rebuilding`: being rewound, cloned or initialized; `waiting`: running without a primary to follow",
      ),
    lagBytes: z
      .number()
      .optional()
      .describe("how far the replay of a connected standby is behind the primary"),
    problem: z.string().optional().describe("the last failure of the instance's hook or rebuild"),
    noPrimary: z.string().optional().describe("why the replica set has no primary"),
    blocked: z
      .string()
      .optional()
      .describe("why this primary has acknowledged no commit for several seconds"),
    risks: z
      .array(z.string())
      .readonly()
      .optional()
      .describe("settings and states of the instance with which a failover could fail or lose writes"),
    warnings: z.array(z.string()).readonly().optional().describe("other findings of the instance's hook"),
  })
  .describe("present for an instance of a template with PrimaryHook=");
