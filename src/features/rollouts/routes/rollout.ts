import { revisionAnswer } from "../../../api/contract/unit.ts";
import { type Leading, machineRefOf, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { verifyGiven, withComplaints } from "../../../api/routes/verify-files.ts";
import { route } from "../../../api/server/route.ts";
import { requestRollout } from "../requests/rollout.ts";
import { isRestart, isUnderWay, type Rollout, type RolloutStep } from "../state/rollouts.ts";
import { type RolloutView, rolloutAnswer, rolloutRequest, rolloutsAnswer } from "./rollout-contract.ts";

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
        units: withComplaints(units, await complaints),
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
