import { z } from "zod";
import type { Of } from "./words.ts";

// Schemas of what the API takes and answers. The server checks requests with them, and /v1/openapi.json is made from them. The
// client imports only the types, because loading zod takes longer than a `list-units` request.

export * from "../../features/apply/routes/check-contract.ts";
export * from "../../features/apply/routes/drift-contract.ts";
export * from "../../features/artifacts/routes/contract.ts";
export * from "../../features/containers/routes/contract.ts";
export * from "../../features/datasets/routes/backup-contract.ts";
export * from "../../features/datasets/routes/backup-view.ts";
export * from "../../features/datasets/routes/data-contract.ts";
export * from "../../features/maintenance/routes/fleet-lock-contract.ts";
export * from "../../features/maintenance/routes/maintenance-contract.ts";
export * from "../../features/maintenance/routes/rebalance-contract.ts";
export * from "../../features/maintenance/routes/reboot-contract.ts";
export * from "../../features/readiness/routes/ready-contract.ts";
export * from "../../features/readiness/routes/why-contract.ts";
export * from "../../features/replica-sets/routes/contract.ts";
export * from "../../features/rollouts/routes/revision-contract.ts";
export * from "../../features/rollouts/routes/rollout-contract.ts";
export * from "../../features/volumes/routes/contract.ts";
export * from "./fence.ts";
export * from "./history.ts";
export * from "./machine.ts";
export * from "./member.ts";
export * from "./token.ts";
export * from "./unit.ts";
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
