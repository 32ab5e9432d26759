// The desired state says where a unit is installed, and whether Flotilla starts it. It cannot say that a process which
// systemd started is to be stopped or replaced. A unit's record therefore also keeps the operator's last requests, and
// each machine notes how far it has carried them out: see reconcile/requests.ts.

import { inForce } from "./replay.ts";
import type { ClusterState, UnitRecord } from "./state.ts";

/**
 * - `stop`: stop the unit, whatever started it.
 * - `stop-pulled-in`: also stop what ran only for it, as if it had left its machine.
 * - `restart`: replace its process, if it has one.
 * - `start`: start it although it runs, so that systemd starts the units that it wants or requires.
 * - `keep-jobs`: the start of the same generation does not run a target's jobs again.
 * - `reload`: have its process, if it has one, read its files again.
 */
export type RequestKind = "start" | "keep-jobs" | "stop" | "stop-pulled-in" | "restart" | "reload";

/** The generation of the last request of each kind. */
export type UnitRequests = Readonly<Partial<Record<RequestKind, number | undefined>>>;

/**
 * Returns `record` with the requests of its `former` version and a new one, which has the generation that was assigned
 * last. A stop is withdrawn when the unit is launched, and a start when it no longer is.
 */
export function withRequest(
  state: ClusterState,
  record: UnitRecord,
  former: UnitRecord | undefined,
  kinds: readonly RequestKind[],
): UnitRecord {
  if (!inForce(state, "unit-requests")) {
    return record;
  }

  const withdrawn = record.desired === "launched" ? ["stop", "stop-pulled-in"] : ["start", "keep-jobs"];
  const entries = [
    ...Object.entries(former?.requests ?? {}),
    ...kinds.map((kind) => [kind, state.generation] as const),
  ].filter(([kind]) => !withdrawn.includes(kind));

  const rest = withoutRequests(record);
  return entries.length === 0 ? rest : { ...rest, requests: Object.fromEntries(entries) };
}

/** The generation of the unit's last change. A reload leaves the record's own, because nothing has to start. */
export const changeGenerationOf = ({ generation, requests }: UnitRecord): number =>
  Math.max(generation, requests?.reload ?? 0);

/** Whether the unit's last change was one that reloads it. */
export const isReloaded = (record: UnitRecord | undefined): boolean =>
  record !== undefined && changeGenerationOf(record) !== record.generation;

const withoutRequests = ({ requests: _, ...record }: UnitRecord): UnitRecord => record;

/** Earlier requests do not concern a new placement, unless the unit may have kept running on that machine. */
export function dropRequests({ units, loose }: ClusterState, unit: string, machine: string): void {
  const record = units.get(unit);

  if (record?.requests && !loose.get(machine)?.includes(unit)) {
    units.set(unit, withoutRequests(record));
  }
}
