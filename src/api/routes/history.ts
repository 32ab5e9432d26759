import type { HistoryEntry } from "../../core/cluster/placement-history.ts";
import type { ClusterState, Placement } from "../../core/cluster/state.ts";
import { FlotillaError } from "../../util/error.ts";
import { type HistoryEntryView, historyAnswer } from "../contract/history.ts";
import { route } from "../server/route.ts";
import { machineRefOf, revisionOf } from "./leading.ts";

export const historyRoutes = [
  route("GET /v1/units/:name/history", "read", {
    summary: "Get the placement history of a unit, with reasons and proofs",
    answer: historyAnswer,
    handle: async ({ leading, path: { name } }) => {
      const { state, catalog } = leading.leader.view;
      if (!state.units.has(name) && !state.placements.has(name))
        throw new FlotillaError("unit-not-found", `no such unit: ${name}`);
      const isGlobal = catalog.get(name)?.fleet.isGlobal ?? false;
      return { ...revisionOf(leading), unit: name, isGlobal, stays: viewHistory(state, name) };
    },
  }),
];

/** Oldest first. A placement from before stays were recorded has only a machine and a time. */
export function viewHistory(state: ClusterState, unit: string): HistoryEntryView[] {
  const stays = state.stays.get(unit) ?? [];
  const placement = state.placements.get(unit);
  const views = stays.map((stay, at) => viewStay(state, stay, stays[at - 1]));
  return placement && stays.at(-1)?.left !== null ? [...views, unrecorded(state, placement)] : views;
}

const viewStay = (
  state: ClusterState,
  stay: HistoryEntry,
  before: HistoryEntry | undefined,
): HistoryEntryView => {
  const { machine, address, since, reason, left, missingMs } = stay;
  const awayFrom = before?.left?.awayFrom ?? null;
  return {
    machine: { ...machineRefOf({ leader: { view: { state } } }, machine), address },
    since: new Date(since).toISOString(),
    reason,
    until: left && new Date(left.at).toISOString(),
    why: left?.why ?? null,
    proof: left?.proof ?? null,
    proven: left?.proven ?? null,
    awayMs: awayFrom === null ? null : Math.max(0, since - awayFrom),
    ...(missingMs === undefined ? {} : { missingMs }),
  };
};

const unrecorded = (state: ClusterState, { machine, since }: Placement): HistoryEntryView => ({
  machine: machineRefOf({ leader: { view: { state } } }, machine),
  since: new Date(since).toISOString(),
  reason: null,
  until: null,
  why: null,
  proof: null,
  proven: null,
  awayMs: null,
});
