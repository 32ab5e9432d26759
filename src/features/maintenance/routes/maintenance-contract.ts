import { z } from "zod";
import { instant, machineRef, type Of, revision } from "../../../api/contract/words.ts";

export const maintenanceRequest = z.strictObject({
  durationMs: z.int().min(1_000).describe("the duration, counted from now; at most 24 hours"),
});

export const maintenanceAnswer = z.strictObject({
  revision,
  isOn: z.boolean(),
  since: instant.nullable(),
  until: instant.nullable().describe("when maintenance mode ends automatically"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        isConnected: z.boolean(),
        isHolding: z
          .boolean()
          .describe(
            "in maintenance mode: the machine has confirmed that it keeps its units running until the end; afterwards: the machine has not yet confirmed the end",
          ),
        takeoverInMs: z
          .number()
          .nullable()
          .describe("for a suspect machine: the time until all its units can fail over"),
      }),
    )
    .describe("the machines that can run exclusive units"),
});

export type MaintenanceAnswer = Of<typeof maintenanceAnswer>;
