import type { IncomingHttpHeaders } from "node:http";
import { emptyAnswer } from "../../../api/contract/member.ts";
import type { Leading } from "../../../api/routes/leading.ts";
import { route } from "../../../api/server/route.ts";
import { machineOfClient } from "../../../compat/fleet/lock.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { FlotillaError } from "../../../util/error.ts";
import { fleetLockRequest } from "./fleet-lock-contract.ts";

/** The protocol asks for this header, so that no redirected request takes a turn. */
function clientOf({ leader }: Leading, headers: IncomingHttpHeaders, id: string): MachineRecord {
  if (headers["fleet-lock-protocol"] !== "true")
    throw new FlotillaError("header-missing", "FleetLock requires the header fleet-lock-protocol: true");
  const machine = machineOfClient(leader.view.state.machines.values(), id);
  if (machine) return machine;
  throw new FlotillaError("machine-not-found", `no machine has the ID ${id}`, {
    hint: "the update agent can also send the machine's name, as shown by flotillactl list-machines",
  });
}

const lockRoute = { body: fleetLockRequest, answer: emptyAnswer, isKeyless: true } as const;

export const fleetLockRoutes = [
  route("POST /v1/pre-reboot", "reboot", {
    ...lockRoute,
    summary: "FleetLock: acquire the reboot slot for a machine",
    handle: async ({ leading, body, request }) => {
      const machine = clientOf(leading, request.headers, body.client_params.id);
      await leading.leader.reboots.lock(machine);
      return {};
    },
  }),
  route("POST /v1/steady-state", "reboot", {
    ...lockRoute,
    summary: "FleetLock: release the reboot slot",
    handle: async ({ leading, body, request }) => {
      const machine = clientOf(leading, request.headers, body.client_params.id);
      await leading.leader.reboots.unlock(machine);
      return {};
    },
  }),
];
