import { z } from "zod";
import type { Of } from "./words.ts";

// Schemas of what the API takes and answers. The server checks requests with them, and /v1/openapi.json is made from them. The
// client imports only the types, because loading zod takes longer than a `list-units` request.

export * from "./artifact.ts";
export * from "./backup.ts";
export * from "./backup-view.ts";
export * from "./check.ts";
export * from "./data.ts";
export * from "./drift.ts";
export * from "./fence.ts";
export * from "./fleet-lock.ts";
export * from "./history.ts";
export * from "./machine.ts";
export * from "./maintenance.ts";
export * from "./member.ts";
export * from "./quadlet.ts";
export * from "./ready.ts";
export * from "./rebalance.ts";
export * from "./reboot.ts";
export * from "./replica-set.ts";
export * from "./revision.ts";
export * from "./rollout.ts";
export * from "./token.ts";
export * from "./unit.ts";
export * from "./volume.ts";
export * from "./why.ts";
export type { MachineRef, Stale } from "./words.ts";

/** Sent with every change. A retry has the same key, so that the change is applied once. */
export const idempotencyKey = z.uuid();

/** Every answer that is not 2xx. */
export const errorAnswer = z.strictObject({
  error: z.strictObject({
    code: z.string().describe("a stable identifier for scripts"),
    message: z.string(),
    hint: z.string().optional().describe("a suggested remedy"),
    at: z.string().optional().describe("the location of the error: a unit, a machine or `file:line`"),
  }),
});

export type ErrorAnswer = Of<typeof errorAnswer>;
