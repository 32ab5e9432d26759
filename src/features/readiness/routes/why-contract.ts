import { z } from "zod";
import { stayView } from "../../../api/contract/history.ts";
import { clusterEvent } from "../../../api/contract/member.ts";
import { reason, unitView } from "../../../api/contract/unit.ts";
import { machineRef, type Of, revision, unitName } from "../../../api/contract/words.ts";

// The part of the contract about why a unit is where it is.

export const whyAnswer = z.strictObject({
  revision,
  unit: unitView,
  machineProblem: z
    .string()
    .optional()
    .describe("why the unit's machine cannot be used although it responds"),
  group: z.array(unitName).describe("the units that must run on the same machine, including this unit"),
  stays: z.array(stayView).describe("the last two placements, oldest first"),
  others: z
    .array(z.strictObject({ machine: machineRef, reasons: z.array(reason) }))
    .describe(
      "the other machines, with the reasons why they cannot run the unit; an empty list of reasons means that the machine can run it",
    ),
  events: z.array(clusterEvent).describe("the last five events about the unit, oldest first"),
});
export type WhyAnswer = Of<typeof whyAnswer>;
