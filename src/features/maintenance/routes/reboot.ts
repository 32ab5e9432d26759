import { z } from "zod";
import {
  acceptDataLoss,
  flag,
  instant,
  leftBehind,
  machineRef,
  type Of,
  revision,
  unitName,
} from "../../../api/contract/common.ts";
import { revisionAnswer } from "../../../api/contract/unit.ts";
import { type Leading, machineRefOf, refer, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { directoriesLeft, leftBehindField } from "../../../api/views/machine.ts";
import { nameMachines } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { lossesOfMove } from "../../datasets/decisions/placement-rule.ts";
import { cancelReboots, rebootMachines } from "../requests/reboot.ts";
import { isRoundOn } from "../state/reboots.ts";

export const rebootPlanQuery = z.object({
  machines: z.string().optional().describe("comma-separated machine IDs; default: all machines"),
  needed: flag.default(false).describe("1: only machines that report that they need a reboot"),
});
const rebootPlanAnswer = z.strictObject({
  revision,
  obstacle: z
    .string()
    .nullable()
    .describe("why no machine can be rebooted now; null if there is no obstacle"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        need: z.string().nullable().describe("why the machine needs a reboot; null if not checked"),
        groups: z.array(
          z.strictObject({
            units: z.array(unitName),
            to: machineRef
              .nullable()
              .describe("the machine that the units would move to; null if there is no target"),
            reason: z.string().nullable().describe("why the units cannot move"),
            dataLoss: z
              .array(z.string())
              .optional()
              .describe("the data that the move would lose; absent if nothing is lost"),
            leftBehind,
          }),
        ),
      }),
    )
    .describe("the machines, in reboot order"),
});
export const rebootRequest = z.strictObject({
  machines: z.array(z.string()).min(1).describe("machine IDs, in reboot order"),
  mayInterrupt: z
    .boolean()
    .default(false)
    .describe(
      "true: units that cannot move are down while their machine reboots; false: such units stop the rolling reboot",
    ),
  acceptDataLoss,
});
const rebootsAnswer = z.strictObject({
  revision,
  turn: z
    .strictObject({
      machine: machineRef,
      step: z
        .enum(["leaving", "rebooting", "settling"])
        .describe(
          "`leaving`: the machine is being drained; `settling`: the machine is back, but the cluster is not healthy yet",
        ),
      isLock: z
        .boolean()
        .describe("true if the machine's update agent requested the slot and performs the reboot"),
    })
    .nullable()
    .describe("the machine that holds the reboot slot; null if the slot is free"),
  round: z
    .strictObject({
      startedAt: instant,
      left: z.array(machineRef),
      done: z.array(machineRef),
      isOn: z.boolean(),
      stopped: z.string().nullable().describe("why the rolling reboot ended early; null otherwise"),
    })
    .nullable()
    .describe("the current or most recent rolling reboot; null if there has been no rolling reboot"),
  waitsFor: z
    .string()
    .nullable()
    .describe("the condition that the next step is waiting for; null if it is not waiting"),
});

export type RebootPlanAnswer = Of<typeof rebootPlanAnswer>;
export type RebootsAnswer = Of<typeof rebootsAnswer>;

export const rebootRoutes = [
  route("GET /v1/reboots", "read", {
    summary: "Get the holder of the reboot slot and the progress of the rolling reboot",
    answer: rebootsAnswer,
    handle: async ({ leading }) => viewReboots(leading),
  }),
  route("GET /v1/reboots/plan", "operate", {
    summary: "Plan a rolling reboot, without changing anything",
    query: rebootPlanQuery,
    answer: rebootPlanAnswer,
    handle: async ({ leading, query: { machines, needed } }) => {
      const { view, reboots } = leading.leader;
      const ids = machines?.split(",") ?? [...view.state.machines.keys()];
      const gone = ids.find((id) => !view.state.machines.has(id));
      if (gone !== undefined) throw new FlotillaError("machine-not-found", `no such machine: ${gone}`);
      const planned = await reboots.plan(ids, needed);
      return {
        ...revisionOf(leading),
        obstacle: named(
          leading,
          planned.map(({ machine }) => reboots.obstacle(machine)).find((why) => why),
        ),
        machines: planned.map(({ machine, need }) => ({
          machine: refer(machine),
          need: need ?? null,
          groups: groupsLeaving(leading, machine),
        })),
      };
    },
  }),
  route("POST /v1/reboots", "operate", {
    summary: "Drain and reboot machines one at a time, waiting until the cluster is healthy",
    body: rebootRequest,
    answer: revisionAnswer,
    handle: ({ leading, body: { machines, mayInterrupt, acceptDataLoss }, key }) =>
      revisionAfter(leading, rebootMachines(leading.requests, machines, mayInterrupt, key, acceptDataLoss)),
  }),
  route("DELETE /v1/reboots", "operate", {
    summary: "Cancel the rolling reboot after the current machine, and revoke an update agent's reboot slot",
    answer: revisionAnswer,
    handle: ({ leading, key }) => revisionAfter(leading, cancelReboots(leading.requests, key)),
  }),
];

/** A reason with the names of machines before their ids. */
const named = ({ leader }: Leading, why: string | null | undefined): string | null =>
  why ? nameMachines(why, leader.view.state.machines) : null;

/** Where each group on a machine would go now. */
function groupsLeaving(leading: Leading, { id }: MachineRecord) {
  const { view, plannedMoves }: Leader = leading.leader;
  const here = [...view.placedOn(id)].sort();
  const groups = new Set(here.map((unit) => view.catalog.group(unit)));
  return [...groups].map((group) => {
    const units = here.filter((unit) => group.includes(unit));
    try {
      const { to } = plannedMoves.plan(units[0] ?? "", undefined);
      const dataLoss = lossesOfMove(view, units).map(({ reason }) => reason);
      return {
        units,
        to: machineRefOf(leading, to),
        reason: null,
        ...(dataLoss.length > 0 ? { dataLoss } : {}),
        ...leftBehindField(directoriesLeft(leading, units, id)),
      };
    } catch (error) {
      return { units, to: null, reason: describeError(error) };
    }
  });
}

function viewReboots(leading: Leading): RebootsAnswer {
  const { view, reboots } = leading.leader;
  const { rebootTurn: turn, rebootRound: round } = view.state;
  const referAll = (ids: readonly string[]) => ids.map((id) => machineRefOf(leading, id));
  const isOn = isRoundOn(view.state);
  const next = view.state.machines.get(turn?.machine ?? (isOn ? round?.left[0]?.machine : undefined) ?? "");
  return {
    ...revisionOf(leading),
    turn: turn && {
      machine: machineRefOf(leading, turn.machine),
      step: reboots.stepOf(turn),
      isLock: turn.isLock,
    },
    round: round && {
      startedAt: new Date(round.startedAt).toISOString(),
      left: referAll(round.left.map(({ machine }) => machine)),
      done: referAll(round.done),
      isOn,
      stopped: named(leading, round.stopped),
    },
    waitsFor: named(leading, next && reboots.waitsFor(next)),
  };
}
