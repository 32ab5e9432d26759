import { z } from "zod";
import {
  acceptDataLoss,
  instant,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/common.ts";
import { restartRequest, revisionAnswer, submitAnswer, submitRequest } from "../../../api/contract/unit.ts";
import { type Leading, machineRefOf, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { verifyGiven, withFileWarnings } from "../../../api/routes/unit.ts";
import { route } from "../../../api/server/route.ts";
import { requestRollout } from "../requests/rollout.ts";
import { isRestart, isUnderWay, type Rollout, type RolloutStep } from "../state/rollouts.ts";
import { rollbackRequest } from "./revision.ts";

const rolloutRequest = z.union([
  z.strictObject({ units: submitRequest.shape.units, acceptDataLoss }),
  z.strictObject({ rollback: rollbackRequest.shape.units }),
  z.strictObject({ restart: restartRequest.shape.names }),
]);

const rolloutView = z.strictObject({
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

const rolloutsAnswer = z.strictObject({
  revision,
  rollouts: z.array(rolloutView).describe("the current or last rollout of each name, oldest first"),
});
const rolloutAnswer = submitAnswer.extend({
  rollout: rolloutView.nullable().describe("null if no unit differs"),
});

export type RolloutRequest = z.input<typeof rolloutRequest>;
export type RolloutView = Of<typeof rolloutView>;

export const rolloutRoutes = [
  route("GET /v1/rollouts", "read", {
    summary: "List the current and the most recent rollouts",
    answer: rolloutsAnswer,
    handle: async ({ leading }) => {
      const all = [...leading.leader.view.state.rollouts.values()].sort((a, b) => a.id - b.id);
      return { ...revisionOf(leading), rollouts: all.map((rollout) => viewRollout(leading, rollout)) };
    },
  }),
  route("POST /v1/rollouts", "operate", {
    summary: "Replace, roll back or restart units one at a time",
    body: rolloutRequest,
    answer: rolloutAnswer,
    handle: async ({ leading, body, key }) => {
      const complaints = "units" in body ? verifyGiven(leading.leader, body.units) : [];
      const { name, units } = await requestRollout(leading.requests, body, key);
      const rollout = leading.leader.view.state.rollouts.get(name ?? "");
      return {
        ...revisionOf(leading),
        units: withFileWarnings(units, await complaints),
        rollout: rollout ? viewRollout(leading, rollout) : null,
      };
    },
  }),
  route("DELETE /v1/rollouts/:name", "operate", {
    summary: "Cancel a rollout and roll back the units that it has changed",
    answer: revisionAnswer,
    handle: ({ leading, path, key }) =>
      revisionAfter(leading, leading.leader.rollouts.cancel(path.name, key)),
  }),
];

function viewRollout(leading: Leading, rollout: Rollout): RolloutView {
  const { name, id, phase, reason, units, position, stage } = rollout;
  const records = leading.leader.view.state.units;
  const isWaiting = isUnderWay(rollout) && stage === "waiting";
  const current = isUnderWay(rollout) && stage !== "waiting" ? stage : "pending";
  const endOf = (step: RolloutStep): "done" | "rolled-back" =>
    reason === null && step.wasDown && step.units.some((unit) => records.get(unit)?.undone)
      ? "rolled-back"
      : "done";
  return {
    ...{ name, id, reason, units, status: phase },
    kind: isRestart(rollout) ? "restart" : "release",
    startedAt: new Date(rollout.startedAt).toISOString(),
    steps: rollout.steps.map((step, index) => ({
      units: step.units,
      machine: step.machine === undefined ? null : machineRefOf(leading, step.machine),
      status:
        index < position
          ? step.isSkipped
            ? "skipped"
            : endOf(step)
          : index === position
            ? current
            : "pending",
    })),
    waitsFor: isWaiting ? rollout.prerequisites.map(({ unit }) => unit) : [],
  };
}
