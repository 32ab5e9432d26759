// The endpoints that show the scheduler's records: the present placements, the groups, and the history of a unit with
// the reason and the proof for each time that it left a machine.

import { z } from "zod";
import type { HistoryEntry } from "../../core/cluster/placement-history.ts";
import type { ClusterState, Placement } from "../../core/cluster/state.ts";
import { takesLease } from "../../core/schedule/exclusive.ts";
import { FlotillaError } from "../../util/error.ts";
import { machineRef, revision, unitName } from "../contract/common.ts";
import { type HistoryEntryView, historyAnswer, reason } from "../contract/unit.ts";
import { route } from "../server/route.ts";
import { isKnownUnit, type Leading, machineRefOf, revisionOf } from "./leading.ts";

export const placementsAnswer = z.strictObject({
  revision,
  placements: z.array(
    z.strictObject({
      unit: unitName,
      machine: machineRef,
      bootId: z.string().describe("the machine's boot ID when the unit was placed"),
      generation: z.int().describe("changes with every start"),
      exclusive: z
        .boolean()
        .describe(
          "true if the unit is bound to the machine's lease, and starts elsewhere only after a proof that it has stopped",
        ),
      resources: z.array(z.string()).describe("devices that no other unit may use"),
      since: z.iso.datetime(),
    }),
  ),
});

export const groupsAnswer = z.strictObject({
  revision,
  groups: z
    .array(
      z.strictObject({
        units: z.array(unitName),
        machine: machineRef.nullable().describe("null if no unit of the group is placed"),
        exclusive: z.boolean(),
        reasons: z.array(reason).describe("why the group's units cannot be placed, for each machine"),
      }),
    )
    .describe(
      "groups of units that run on the same machine and move together; a single unit is also a group",
    ),
});

export const placementRoutes = [
  route("GET /v1/placements", "read", {
    summary: "List placements; a destroyed unit stays listed until it is proven to have stopped",
    answer: placementsAnswer,
    handle: async ({ leading }) => {
      const { state } = leading.leader.view;
      const placements = [...state.placements.values()].map(
        ({ machine, since, resources, ...placement }) => ({
          ...placement,
          machine: machineRefOf(leading, machine),
          resources: [...resources],
          since: new Date(since).toISOString(),
        }),
      );

      return { ...revisionOf(leading), placements: placements.sort((a, b) => (a.unit < b.unit ? -1 : 1)) };
    },
  }),
  route("GET /v1/groups", "read", {
    summary:
      "List groups of units that must run together, with their machines or the reasons why they cannot be placed",
    answer: groupsAnswer,
    handle: async ({ leading }) => ({ ...revisionOf(leading), groups: groupsOf(leading) }),
  }),
  route("GET /v1/units/:name/history", "read", {
    summary: "Get the placement history of a unit, with reasons and proofs",
    answer: historyAnswer,
    handle: async ({ leading, path: { name } }) => {
      const { state, catalog } = leading.leader.view;
      if (!isKnownUnit(leading.leader, name)) {
        throw new FlotillaError("unit-not-found", `no such unit: ${name}`);
      }

      const isGlobal = catalog.get(name)?.fleet.isGlobal ?? false;
      return { ...revisionOf(leading), unit: name, isGlobal, stays: viewHistory(state, name) };
    },
  }),
];

function groupsOf({ leader }: Leading) {
  const { state, catalog } = leader.view;
  const seen = new Set<string>();
  return [...state.units.keys()].sort().flatMap((name) => {
    const unit = catalog.get(name);
    if (seen.has(name) || unit === undefined || unit.isTemplate || unit.fleet.isGlobal) return [];

    const units = [...catalog.group(name)].sort();
    for (const each of units) seen.add(each);

    const home = units.flatMap((each) => state.placements.get(each)?.machine ?? [])[0];
    const reasons = new Map(
      units
        .flatMap((each) => leader.placer.refusals(each))
        .map((each) => [JSON.stringify(each), { ...each }]),
    );

    return {
      units,
      machine: home === undefined ? null : machineRefOf({ leader }, home),
      exclusive: units.some((each) => takesLease(leader.view, each)),
      reasons: [...reasons.values()],
    };
  });
}

/** Oldest first. A placement made before the history was introduced has only a machine and a time. */
export function viewHistory(state: ClusterState, unit: string): HistoryEntryView[] {
  const entries = state.stays.get(unit) ?? [];
  const placement = state.placements.get(unit);
  const views = entries.map((entry, at) => viewEntry(state, entry, entries[at - 1]));
  return placement && entries.at(-1)?.left !== null ? [...views, unrecorded(state, placement)] : views;
}

const viewEntry = (
  state: ClusterState,
  entry: HistoryEntry,
  before: HistoryEntry | undefined,
): HistoryEntryView => {
  const { machine, address, since, reason, basis, leaving, left, missingMs, outages } = entry;
  const awayFrom = before?.left?.awayFrom ?? null;
  return {
    machine: { ...machineRefOf({ leader: { view: { state } } }, machine), address },
    since: new Date(since).toISOString(),
    reason,
    ...(basis && { basis }),
    until: left && new Date(left.at).toISOString(),
    why: left?.why ?? null,
    ...(leaving?.isManual && left?.proof === "stopped" && { wasMovedManually: true }),
    proof: left?.proof ?? null,
    proven: left?.proven ?? null,
    awayMs: awayFrom === null ? null : Math.max(0, since - awayFrom),
    ...(awayFrom !== null && before?.left?.isLowerBound && { isAwayLowerBound: true }),
    ...(missingMs === undefined ? {} : { missingMs }),
    ...(outages && {
      outages: outages.map(({ since, until }) => ({
        since: new Date(since).toISOString(),
        downMs: until === null ? null : Math.max(0, until - since),
      })),
    }),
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
