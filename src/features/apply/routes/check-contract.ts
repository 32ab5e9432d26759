import { z } from "zod";
import { UNITS_PER_REQUEST_MAX } from "../../../api/contract/parts.ts";
import { desiredState, submitAnswer, submitOutcome, submitRequest } from "../../../api/contract/unit.ts";
import { type Of, revision, unitName } from "../../../api/contract/words.ts";

export const checkRequest = submitRequest.pick({ units: true });
export const checkAnswer = z.strictObject({
  revision,
  units: z.array(
    z.strictObject({
      name: z.string(),
      outcome: submitOutcome.describe("the outcome of submitting the unit with `replace`"),
      leaves: z.string().optional().describe("why the unit would have to move to another machine"),
    }),
  ),
});
export type CheckAnswer = Of<typeof checkAnswer>;

const plannedRequest = z.strictObject({
  action: z
    .enum(["submit", "roll", "destroy", ...desiredState.options])
    .describe(
      "submit the units with `replace`, roll them out, destroy them, or give them this desired state",
    ),
  names: z.array(unitName).min(1).max(UNITS_PER_REQUEST_MAX),
});
export const dryRunRequest = z.strictObject({
  units: z
    .array(submitRequest.shape.units.element)
    .max(UNITS_PER_REQUEST_MAX)
    .describe("the definitions that the requests submit or roll out"),
  requests: z.array(plannedRequest).max(10 * UNITS_PER_REQUEST_MAX),
});
export const dryRunAnswer = submitAnswer.extend({
  missingArtifacts: z
    .array(z.string())
    .describe("the checksums of the artifacts that have to be uploaded first"),
});
export type PlannedRequest = Of<typeof plannedRequest>;
export type DryRunRequest = Of<typeof dryRunRequest>;
