import { encodeForAnyClient } from "../../core/cluster/snapshot-file.ts";
import type { RestoreStatus } from "../../core/cluster/state.ts";
import { includes, type Role } from "../../core/cluster/token.ts";
import { systemClock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import { version } from "../../util/version.ts";
import { type RestoreAnswer, type RestoredMachine, restoreAnswer } from "../contract/machine.ts";
import { textStream } from "../server/reply.ts";
import { route } from "../server/route.ts";
import { type Leading, machineRefOf } from "./leading.ts";

/**
 * The snapshot has everything that was acknowledged before the request. It is consistent, because entries are applied one after
 * another.
 */
async function* backup({ leader, consensus }: Leading): AsyncGenerator<Buffer> {
  const { applied: index, term } = consensus.status();
  const taken = { index, term, savedAt: systemClock.wall(), version };
  yield Buffer.from(encodeForAnyClient({ state: leader.view.state, ...taken }));
}

async function restoreOf(leading: Leading, role: Role): Promise<RestoreAnswer> {
  const { restored } = leading.leader.view.state;
  if (!restored) return { from: null, savedAt: 0, machines: [] };
  const { from, savedAt } = restored;
  const machines = Object.entries(restored.machines).map((one) => restoredMachine(leading, role, ...one));
  return { from, savedAt, machines: await Promise.all(machines) };
}

/**
 * Examines a waiting machine without registering there, so that people see what runs on it before anything changes. This takes a
 * login as root, and so is not done for callers that may only read.
 */
async function restoredMachine(
  { leader, machineRequests }: Leading,
  role: Role,
  id: string,
  { standing, found }: { readonly standing: RestoreStatus; readonly found: readonly string[] },
): Promise<RestoredMachine> {
  const { cluster, machines } = leader.view.state;
  const record = machines.get(id);
  const known = { ...machineRefOf({ leader }, id), standing, found, problem: null };
  if (standing !== "waiting" || !record) return { ...known, obeys: standing === "adopted" ? cluster : null };
  if (!includes(role, "operate")) return { ...known, obeys: null };
  try {
    const { obeys, units } = await machineRequests.findTraces(record);
    return {
      ...known,
      obeys,
      found: units.flatMap(({ name, active }) => (active === "active" ? [name] : [])),
    };
  } catch (error) {
    return { ...known, obeys: null, problem: describeError(error) };
  }
}

export const snapshotRoutes = [
  route("GET /v1/snapshot", "admin", {
    summary:
      "Get a snapshot of the cluster state, including secrets, as saved by `flotillactl snapshot save`",
    answer: "text",
    handle: ({ leading }) => textStream(backup(leading)),
  }),
  route("GET /v1/restore", "read", {
    summary: "Get the adoption status of the machines after a restore",
    answer: restoreAnswer,
    handle: async ({ leading, role }) => restoreOf(leading, role),
  }),
];
