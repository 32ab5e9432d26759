import { z } from "zod";
import { submitOutcome, submitRequest } from "./unit.ts";
import { type Of, revision } from "./words.ts";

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
