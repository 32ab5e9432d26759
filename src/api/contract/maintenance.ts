import { z } from "zod";
import { instant, machineRef, type Of, revision } from "./words.ts";

export const maintenanceRequest = z.strictObject({
  durationMs: z.int().min(1_000).describe("from now; at most 24 hours"),
});

export const maintenanceAnswer = z.strictObject({
  revision,
  isOn: z.boolean(),
  since: instant.nullable(),
  until: instant.nullable().describe("when it ends by itself"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        isConnected: z.boolean(),
        isHolding: z
          .boolean()
          .describe(
            "during a maintenance: it has confirmed that it keeps its units until the end; afterwards: it has not confirmed the end",
          ),
        takeoverInMs: z
          .number()
          .nullable()
          .describe("of a suspect machine: until all its units can fail over"),
      }),
    )
    .describe("the machines that can run exclusive units"),
});

export type MaintenanceAnswer = Of<typeof maintenanceAnswer>;
