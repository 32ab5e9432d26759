import { z } from "zod";
import { instant, machineRef, type Of, revision } from "../../../api/contract/common.ts";
import { type Leading, refer, revisionOf } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { isHolding } from "../../../core/cluster/leases.ts";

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

export const maintenanceRoutes = [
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
        isHolding: maintenance ? isHolding(view.state, machine) : machine.hold !== undefined,
        takeoverInMs: takeoverInMs(machine.id) ?? null,
      })),
  };
}
