import { isExclusive } from "../../core/schedule/exclusive.ts";
import { groupsAnswer, placementsAnswer } from "../contract/placement.ts";
import { route } from "../server/route.ts";
import { type Leading, machineRefOf, revisionOf } from "./leading.ts";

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
      exclusive: units.some((each) => isExclusive(catalog, each)),
      reasons: [...reasons.values()],
    };
  });
}
