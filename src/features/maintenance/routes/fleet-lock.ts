// FleetLock is the protocol by which an update agent, such as Fedora CoreOS's Zincati, asks for permission to reboot
// its machine. These routes find the agent's machine, and take or release the reboot slot for it. ../controller.ts
// drains the machine before it grants the slot.

import { createHmac } from "node:crypto";
import type { IncomingHttpHeaders } from "node:http";
import { z } from "zod";
import { emptyAnswer } from "../../../api/contract/member.ts";
import type { Dialect } from "../../../api/hooks.ts";
import type { Leading } from "../../../api/routes/leading.ts";
import { json, route } from "../../../api/server/route.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { FlotillaError } from "../../../util/error.ts";

/** FleetLock errors have a kind and a value. */
export const lockDialect: Dialect = {
  covers: (path) => fleetLockRoutes.some((lock) => lock.path === path),
  errorSchema: {
    type: "object",
    properties: { kind: { type: "string" }, value: { type: "string" } },
    required: ["kind", "value"],
  },
  reply: ({ status, error: { code, message, hint }, headers }) =>
    json(status, { kind: code, value: hint === undefined ? message : `${message} (${hint})` }, headers),
};

/** Under this application id Zincati derives its own id from that of its machine. */
const ZINCATI = Buffer.from("de35106b6ec24688b63afddaa156679b", "hex");

/** As `systemd-id128 machine-id --app-specific=` derives it: sd_id128_get_machine_app_specific(3). */
export function zincatiIdOf(machineId: string): string {
  const id = createHmac("sha256", Buffer.from(machineId, "hex")).update(ZINCATI).digest().subarray(0, 16);

  // The bits of a random UUID.
  id[6] = ((id[6] ?? 0) & 0x0f) | 0x40;
  id[8] = ((id[8] ?? 0) & 0x3f) | 0x80;
  return id.toString("hex");
}

/** A client identifies itself by Zincati's node ID, or by the ID, name or address of its machine. */
export function machineOfClient(
  machines: Iterable<MachineRecord>,
  client: string,
): MachineRecord | undefined {
  const id = client.replaceAll("-", "").toLowerCase();
  return [...machines].find(
    (machine) =>
      [machine.id, zincatiIdOf(machine.id)].includes(id) || [machine.name, machine.address].includes(client),
  );
}

const fleetLockRequest = z.object({
  client_params: z.object({
    id: z.string().min(1).describe("Zincati's node ID, or the ID, name or address of the machine"),
    group: z
      .string()
      .regex(/^[a-zA-Z0-9.-]+$/)
      .describe("ignored: the whole cluster has a single reboot slot"),
  }),
});

/** The protocol requires the header, so that a redirected request cannot acquire the slot. */
function clientOf({ leader }: Leading, headers: IncomingHttpHeaders, id: string): MachineRecord {
  if (headers["fleet-lock-protocol"] !== "true") {
    throw new FlotillaError("header-missing", "FleetLock requires the header fleet-lock-protocol: true");
  }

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
