import { z } from "zod";
import { stayView } from "./history.ts";
import { clusterEvent } from "./member.ts";
import { reason, unitView } from "./unit.ts";
import { machineRef, type Of, revision, unitName } from "./words.ts";

// The part of the contract about why a unit is where it is.

export const whyAnswer = z.strictObject({
  revision,
  unit: unitView,
  machineProblem: z.string().optional().describe("why its machine cannot be used, although it answers"),
  group: z.array(unitName).describe("the units that have to be on one machine with it, itself included"),
  stays: z.array(stayView).describe("its last two, oldest first"),
  others: z
    .array(z.strictObject({ machine: machineRef, reasons: z.array(reason) }))
    .describe("the machines that it is not on, and why they cannot take it; no reason: they could"),
  events: z.array(clusterEvent).describe("the last five about it, oldest first"),
});
export type WhyAnswer = Of<typeof whyAnswer>;
