// The endpoints for planned work on machines: rebalancing, rolling reboots and maintenance mode. Each group of routes
// follows its schemas. The routes that only plan change nothing, and compute in time slices so that leases are still
// renewed. routes/fleet-lock.ts has the endpoints for update agents.

import { z } from "zod";
import {
  acceptDataLoss,
  flag,
  instant,
  leftBehind,
  machineRef,
  type Of,
  parallel,
  revision,
  unitName,
} from "../../api/contract/common.ts";
import { revisionAnswer } from "../../api/contract/unit.ts";
import type { RouteHooks } from "../../api/hooks.ts";
import {
  afterOthers,
  inTurns,
  type Leading,
  machineRefOf,
  refer,
  revisionAfter,
  revisionOf,
} from "../../api/routes/leading.ts";
import { route } from "../../api/server/route.ts";
import { directoriesLeft, leftBehindField } from "../../api/views/machine.ts";
import { hasObsoleteHold, isHolding } from "../../core/cluster/leases.ts";
import { nameMachines } from "../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import { untilObserved } from "../../core/leader/first-observation.ts";
import { FlotillaError } from "../../util/error.ts";
import { lossesOfMove } from "../datasets/decisions/placement.ts";
import { planRebalance } from "./decisions/rebalance.ts";
import { mayStay, planRebootMoves, type RebootMove } from "./decisions.ts";
import { cancelReboots, rebootMachines } from "./requests.ts";
import { fleetLockRoutes, lockDialect } from "./routes/fleet-lock.ts";
import { isRollingRebootOn } from "./state.ts";

/** The maximum number of moves in one plan. The leader examines all groups for each move. */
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

const rebalanceRoutes = [
  route("GET /v1/rebalance", "read", {
    summary: "Plan moves that would balance the machines, without moving anything",
    query: rebalanceQuery,
    answer: rebalanceAnswer,
    handle: ({ leading, query: { max, acceptDataLoss }, signal }) =>
      afterOthers(async () => {
        const { view, controllers } = leading.leader;
        await untilObserved(leading.leader);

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
            mayStay: z
              .literal(true)
              .optional()
              .describe("the units do not run, so the reboot proceeds even if they cannot move"),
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
  parallel,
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

const rebootRoutes = [
  route("GET /v1/reboots", "read", {
    summary: "Get the holder of the reboot slot and the progress of the rolling reboot",
    answer: rebootsAnswer,
    handle: async ({ leading }) => viewReboots(leading),
  }),
  route("GET /v1/reboots/plan", "operate", {
    summary: "Plan a rolling reboot, without changing anything",
    query: rebootPlanQuery,
    answer: rebootPlanAnswer,
    handle: async ({ leading, query: { machines, needed }, signal }) => {
      const { view, reboots } = leading.leader;
      const ids = machines?.split(",") ?? [...view.state.machines.keys()];
      const gone = ids.find((id) => !view.state.machines.has(id));
      if (gone !== undefined) throw new FlotillaError("machine-not-found", `no such machine: ${gone}`);

      const planned = await reboots.plan(ids, needed);

      const whyAway = ({ id }: MachineRecord): string | undefined =>
        leading.leader.controllers.get(id)?.phase === "ready" ? undefined : "not connected";

      const moves = await inTurns(
        planRebootMoves(
          view,
          planned.map(({ machine }) => machine.id),
          whyAway,
        ),
        signal,
      );

      return {
        ...revisionOf(leading),
        obstacle: named(
          leading,
          planned.map(({ machine }) => reboots.obstacle(machine)).find((why) => why),
        ),
        machines: planned.map(({ machine, need }) => ({
          machine: refer(machine),
          need: need ?? null,
          groups: moves.filter(({ from }) => from === machine.id).map((move) => viewMove(leading, move)),
        })),
      };
    },
  }),
  route("POST /v1/reboots", "operate", {
    summary: "Drain and reboot machines one at a time, waiting until the cluster is healthy",
    body: rebootRequest,
    answer: revisionAnswer,
    handle: ({ leading, body: { machines, mayInterrupt, acceptDataLoss, parallel }, key }) =>
      revisionAfter(
        leading,
        rebootMachines(leading.requests, machines, mayInterrupt, key, acceptDataLoss, parallel),
      ),
  }),
  route("DELETE /v1/reboots", "operate", {
    summary: "Cancel the rolling reboot after the current machine, and revoke an update agent's reboot slot",
    answer: revisionAnswer,
    handle: ({ leading, key }) => revisionAfter(leading, cancelReboots(leading.requests, key)),
  }),
];

/** Adds the names of machines to the IDs in a message. */
const named = ({ leader }: Leading, why: string | null | undefined): string | null =>
  why ? nameMachines(why, leader.view.state.machines) : null;

function viewMove(
  leading: Leading,
  { units, from, to, reason }: RebootMove,
): RebootPlanAnswer["machines"][number]["groups"][number] {
  const { view, situation } = leading.leader;
  const isIdle = mayStay(situation(), units[0] ?? "", from);
  const group = { units: [...units], ...(isIdle && { mayStay: true as const }) };
  if (to === undefined) return { ...group, to: null, reason: reason ?? null };

  // A group's first move already names what it loses.
  const present = units.filter((unit) => view.placedOn(from).has(unit));
  const dataLoss = lossesOfMove(view, present).map((loss) => loss.reason);
  return {
    ...group,
    to: machineRefOf(leading, to),
    reason: null,
    ...(dataLoss.length > 0 ? { dataLoss } : {}),
    ...leftBehindField(directoriesLeft(leading, present, from)),
  };
}

function viewReboots(leading: Leading): RebootsAnswer {
  const { view, reboots } = leading.leader;
  const { rebootTurn: turn, rebootRound: round } = view.state;
  const referAll = (ids: readonly string[]) => ids.map((id) => machineRefOf(leading, id));
  const isOn = isRollingRebootOn(view.state);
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
    waitsFor: named(
      leading,
      next && (reboots.waitsFor(next) ?? leading.leader.drains.progress(next.id)?.step),
    ),
  };
}

const maintenanceRequest = z.strictObject({
  durationMs: z.int().min(1_000).describe("the duration, counted from now; at most 24 hours"),
});

const maintenanceAnswer = z.strictObject({
  revision,
  isOn: z.boolean(),
  since: instant.nullable(),
  until: instant.nullable().describe("when maintenance mode ends automatically"),
  machines: z
    .array(
      z.strictObject({
        machine: machineRef,
        isConnected: z.boolean(),
        isHolding: z
          .boolean()
          .describe(
            "in maintenance mode: the machine has confirmed that it keeps its units running until the end; afterwards: the machine has not yet confirmed the end",
          ),
        takeoverInMs: z
          .number()
          .nullable()
          .describe("for a suspect machine: the time until all its units can fail over"),
      }),
    )
    .describe("the machines that can run exclusive units"),
});

export type MaintenanceAnswer = Of<typeof maintenanceAnswer>;

const maintenanceRoutes = [
  route("GET /v1/maintenance", "read", {
    summary: "Get the state of maintenance mode, and the machines that have confirmed it",
    answer: maintenanceAnswer,
    handle: async ({ leading }) => viewMaintenance(leading),
  }),
  route("POST /v1/maintenance", "admin", {
    summary: "Turn maintenance mode on: suspend fencing and failover for a limited time",
    body: maintenanceRequest,
    answer: maintenanceAnswer,
    handle: ({ leading, body, key }) =>
      leading.requests.setMaintenance(body.durationMs, key).then(() => viewMaintenance(leading)),
  }),
  route("DELETE /v1/maintenance", "admin", {
    summary: "Turn maintenance mode off",
    answer: maintenanceAnswer,
    handle: ({ leading, key }) =>
      leading.requests.setMaintenance(0, key).then(() => viewMaintenance(leading)),
  }),
];

function viewMaintenance(leading: Leading): MaintenanceAnswer {
  const { view, controllers, takeoverInMs } = leading.leader;
  const { maintenance, machines } = view.state;
  return {
    ...revisionOf(leading),
    isOn: maintenance !== null,
    since: maintenance && new Date(maintenance.since).toISOString(),
    until: maintenance && new Date(maintenance.until).toISOString(),
    machines: [...machines.values()]
      .filter(({ isExclusiveCapable }) => isExclusiveCapable)
      .map((machine) => ({
        machine: refer(machine),
        isConnected: controllers.get(machine.id)?.phase === "ready",
        isHolding: maintenance ? isHolding(view.state, machine) : hasObsoleteHold(view.state, machine),
        takeoverInMs: takeoverInMs(machine.id) ?? null,
      })),
  };
}

const routes = [...rebalanceRoutes, ...rebootRoutes, ...fleetLockRoutes, ...maintenanceRoutes];

export const hooks: RouteHooks = { routes, dialect: lockDialect };

declare module "../../api/hooks.ts" {
  interface RouteLists {
    readonly maintenance: typeof routes;
  }
}
