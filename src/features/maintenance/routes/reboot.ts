import { revisionAnswer } from "../../../api/contract/unit.ts";
import { type Leading, machineRefOf, refer, revisionAfter, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { directoriesLeft, leftBehindField } from "../../../api/views/left-behind.ts";
import { nameMachines } from "../../../core/cluster/naming.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { lossesOfMove } from "../../datasets/decisions/placement-rule.ts";
import { cancelReboots, rebootMachines } from "../requests/reboot.ts";
import { isRoundOn } from "../state/reboots.ts";
import {
  type RebootsAnswer,
  rebootPlanAnswer,
  rebootPlanQuery,
  rebootRequest,
  rebootsAnswer,
} from "./reboot-contract.ts";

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
