import { z } from "zod";
import { restartRequest, submitAnswer, submitRequest } from "../../../api/contract/unit.ts";
import {
  acceptDataLoss,
  instant,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/words.ts";
import { rollbackRequest } from "./revision-contract.ts";

export const rolloutRequest = z.union([
  z.strictObject({ units: submitRequest.shape.units, acceptDataLoss }),
  z.strictObject({ rollback: rollbackRequest.shape.units }),
  z.strictObject({ restart: restartRequest.shape.names }),
]);

export const rolloutView = z.strictObject({
  name: unitName.describe("the template, or else the first unit"),
  id: z.int().describe("distinguishes the rollouts of one name"),
  kind: z.enum(["release", "restart"]),
  startedAt: instant,
  status: z
    .enum(["updating", "reverting", "completed", "failed"])
    .describe("`failed`: the rollout has ended, and the changed units were rolled back where possible"),
  reason: z.string().nullable().describe("why the rollout is being reverted or has failed"),
  units: z.array(unitName),
  steps: z
    .array(
      z.strictObject({
        units: z.array(unitName),
        machine: machineRef.nullable().describe("for a global unit: the machine of this step"),
        status: z
          .enum(["pending", "draining", "verifying", "done", "skipped", "rolled-back"])
          .describe("`skipped`: no machine was available; the units get the change when they next start"),
      }),
    )
    .describe("in order; once the rollout is reverted, the steps of the rollback"),
  waitsFor: z.array(unitName).describe("the units in After=, while the first step waits for them"),
});

export const rolloutsAnswer = z.strictObject({
  revision,
  rollouts: z.array(rolloutView).describe("the current or last rollout of each name, oldest first"),
});
export const rolloutAnswer = submitAnswer.extend({
  rollout: rolloutView.nullable().describe("null if no unit differs"),
});

export type RolloutRequest = z.input<typeof rolloutRequest>;
export type RolloutView = Of<typeof rolloutView>;
