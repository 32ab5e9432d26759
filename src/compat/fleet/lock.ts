import { createHmac } from "node:crypto";
import { json } from "../../api/server/reply.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Dialect } from "./dialect.ts";

// FleetLock, the protocol by which updaters such as Fedora CoreOS's Zincati ask for their turn to reboot.

export const lockPaths = ["/v1/pre-reboot", "/v1/steady-state"] as const;

/** Its errors have a kind and a value. */
export const lockDialect: Omit<Dialect, "server"> = {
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

/** The machine of a client: it says Zincati's id, or the machine's own id, name or address. */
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
