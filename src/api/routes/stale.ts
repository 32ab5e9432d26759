import { createView } from "../../core/schedule/view.ts";
import { parseUnit } from "../../core/unit/unit.ts";
import { machinesAnswer, machinesQuery } from "../contract/machine.ts";
import { unitsAnswer, unitsQuery } from "../contract/unit.ts";
import type { Stale } from "../contract/words.ts";
import { type Route, route } from "../server/route.ts";
import { viewAgreedMachine, viewMachine } from "../views/machine.ts";
import { textOf, viewAgreedUnit, viewUnit } from "../views/unit.ts";
import type { Local } from "./local.ts";

/** Routes for requests with `stale=1`. Any member answers them, also without a quorum or a leader. */
export function staleRoutes(local: Local): readonly Route[] {
  const leaderHere = () => local.leading()?.leader;
  const viewNow = () => leaderHere()?.view ?? createView(local.replica.state, parseUnit);
  return [
    route("GET /v1/units", "read", {
      summary: "List all units or the named units, from this member's local state",
      isLocal: true,
      query: unitsQuery,
      answer: unitsAnswer,
      handle: async ({ query: { names, text: isTextAsked = false }, isAnybody }) => {
        const leader = leaderHere();
        const view = viewNow();
        const { units, placements } = view.state;
        const asked = names ?? [...new Set([...units.keys(), ...placements.keys()])].sort();
        const shown = asked.flatMap(
          (name) => (leader ? viewUnit(leader, name) : viewAgreedUnit(view, name)) ?? [],
        );
        const isWithText = isTextAsked && !isAnybody;
        return {
          revision: 0,
          stale: ageOf(local),
          units: isWithText ? shown.map((unit) => ({ ...unit, ...textOf(view, unit.name) })) : shown,
        };
      },
    }),
    route("GET /v1/machines", "read", {
      summary: "List machines from this member's local state",
      isLocal: true,
      query: machinesQuery,
      answer: machinesAnswer,
      handle: async () => {
        const leader = leaderHere();
        const view = viewNow();
        const records = [...view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
        const machines = records.map((machine) =>
          leader ? viewMachine(leader, machine, null) : viewAgreedMachine(view, machine),
        );
        return { revision: 0, stale: ageOf(local), machines };
      },
    }),
  ];
}

function ageOf({ consensus, clock }: Pick<Local, "consensus" | "clock">): Stale {
  const atMs = consensus.currentAtMs();
  const ageMs = atMs === undefined ? null : Math.max(0, Math.round(clock.now() - atMs));
  const asOf = ageMs === null ? null : new Date(clock.wall() - ageMs).toISOString();
  return { member: consensus.id, asOf, ageMs };
}
