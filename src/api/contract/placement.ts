import { z } from "zod";
import { reason } from "./unit.ts";
import { machineRef, revision, unitName } from "./words.ts";

// The part of the contract about placements and groups.

export const placementsAnswer = z.strictObject({
  revision,
  placements: z.array(
    z.strictObject({
      unit: unitName,
      machine: machineRef,
      bootId: z.string().describe("the machine's boot ID when the unit was placed"),
      generation: z.int().describe("changes with every start"),
      exclusive: z
        .boolean()
        .describe(
          "true if the unit is bound to the machine's lease, and starts elsewhere only after a proof that it has stopped",
        ),
      resources: z.array(z.string()).describe("devices that no other unit may use"),
      since: z.iso.datetime(),
    }),
  ),
});

export const groupsAnswer = z.strictObject({
  revision,
  groups: z
    .array(
      z.strictObject({
        units: z.array(unitName),
        machine: machineRef.nullable().describe("null if no unit of the group is placed"),
        exclusive: z.boolean(),
        reasons: z.array(reason).describe("why the group's units cannot be placed, for each machine"),
      }),
    )
    .describe(
      "groups of units that run on the same machine and move together; a single unit is also a group",
    ),
});
