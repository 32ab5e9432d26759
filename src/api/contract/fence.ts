import { z } from "zod";
import { fenceDeviceSchema } from "../../core/lease/fence-device.ts";
import { type Of, revision } from "./words.ts";

// The part of the contract about machines that are switched off, or said to be off.

export const fenceRequest = z.strictObject({
  device: fenceDeviceSchema.nullable(),
  /** Accept the device even if it does not report that the machine is on. */
  isUnchecked: z.boolean().default(false),
});
export const fenceTrialRequest = z.strictObject({
  /** Whether the trial really switches the machine off, and on again. */
  off: z.boolean(),
});
export const confirmDeadRequest = z.strictObject({
  /** The boot that the operator saw in the list of machines; null: none, or the machine was removed. */
  bootId: z.string().nullable(),
  /** Who says that the machine is off, for the history. */
  operator: z.string().min(1).max(256),
});

export type FenceRequest = z.input<typeof fenceRequest>;

/** A fencing device, with the names of its secrets instead of their values. */
export const fenceView = fenceDeviceSchema.extend({ secrets: z.array(z.string()) });
export const fenceAnswer = z.strictObject({ revision, isChange: z.boolean() });
export const fenceTrialAnswer = z.strictObject({
  member: z.string().describe("the member that ran the fence agent"),
  steps: z.array(z.string()).describe("each step and its result, in order"),
  problem: z.string().nullable().describe("why the test failed; null if it passed"),
});

export type FenceView = Of<typeof fenceView>;
