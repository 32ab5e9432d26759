import { z } from "zod";
import { flag, leftBehind, machineRef, type Of, revision, unitName } from "../../../api/contract/common.ts";
import { afterOthers, inTurns, machineRefOf, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { directoriesLeft, leftBehindField } from "../../../api/views/machine.ts";
import { lossesOfMove } from "../../datasets/decisions/placement-rule.ts";
import { planRebalance } from "../decisions/rebalance.ts";

/** Most moves in one plan. For each of them the leader examines all groups. */
const maxMoves = 100;

const rebalanceQuery = z.object({
  max: z.coerce
    .number()
    .int()
    .min(1)
    .max(maxMoves)
    .default(10)
    .describe("the maximum number of groups to move"),
  acceptDataLoss: flag.default(false).describe("1: also plan moves that lose data"),
});
export const rebalanceAnswer = z.strictObject({
  revision,
  moves: z
    .array(
      z.strictObject({
        units: z.array(unitName).describe("the units of one group"),
        from: machineRef,
        to: machineRef,
        reason: z.string(),
        leftBehind,
      }),
    )
    .describe("the moves, in execution order"),
  dataLoss: z
    .array(z.string())
    .optional()
    .describe(
      "why services were excluded from the plan; with `acceptDataLoss`, the data that the plan loses",
    ),
});
export type RebalanceAnswer = Of<typeof rebalanceAnswer>;

export const rebalanceRoutes = [
  route("GET /v1/rebalance", "read", {
    summary: "Plan moves that would balance the machines, without moving anything",
    query: rebalanceQuery,
    answer: rebalanceAnswer,
    handle: ({ leading, query: { max, acceptDataLoss }, signal }) =>
      afterOthers(async () => {
        const { view, controllers } = leading.leader;
        // The plan is for the state at this revision, even if the state changes while the plan is made.
        const now = revisionOf(leading);
        const isReady = ({ id }: { readonly id: string }) => controllers.get(id)?.phase === "ready";
        const losses = lossesOfMove(view, view.state.placements.keys());
        const pinned = new Set(acceptDataLoss ? [] : losses.map(({ unit }) => unit));
        const plan = await inTurns(planRebalance(view, max, isReady, pinned), signal);
        const moves = plan.map(({ units, from, to, reason }) => ({
          units: [...units],
          from: machineRefOf(leading, from),
          to: machineRefOf(leading, to),
          reason,
          ...leftBehindField(directoriesLeft(leading, units, from)),
        }));
        const isShown = (unit: string) => pinned.has(unit) || plan.some(({ units }) => units.includes(unit));
        const dataLoss = losses.filter(({ unit }) => isShown(unit)).map(({ reason }) => reason);
        return { ...now, moves, ...(dataLoss.length > 0 ? { dataLoss } : {}) };
      }),
  }),
];
