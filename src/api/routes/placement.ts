import { z } from "zod";
import { isExclusive } from "../../core/schedule/exclusive.ts";
import { reason } from "../contract/unit.ts";
import { machineRef, revision, unitName } from "../contract/words.ts";
import { route } from "../server/route.ts";
import { type Leading, machineRefOf, revisionOf } from "./leading.ts";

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
