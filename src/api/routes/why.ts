import type { MachineRecord } from "../../cluster/state.ts";
import { dataRefusals } from "../../data/placement-rule.ts";
import { FlotillaError } from "../../error.ts";
import { type Refusal, refusals, refuseGlobal } from "../../schedule/constraint.ts";
import type { View } from "../../schedule/view.ts";
import { isWanted } from "../../schedule/wanted.ts";
import { whyAnswer } from "../contract/why.ts";
import { type Route, route } from "../server/route.ts";
import { nameReason, viewUnit } from "../views/unit.ts";
import { viewStays } from "./history.ts";
import { refer, revisionOf } from "./leading.ts";
import { viewEvents } from "./member.ts";

const STAYS = 2;
const EVENTS = 5;

export const whyRoutes: readonly Route[] = [
  route("GET /v1/units/:name/why", "read", {
    summary: "Explain the placement of a unit, and why other machines cannot run it",
    answer: whyAnswer,
    handle: async ({ leading, path: { name } }) => {
      const { view } = leading.leader;
      const unit = viewUnit(leading.leader, name);
      if (!unit) throw new FlotillaError("unit-not-found", `no such unit: ${name}`);
      const machines = [...view.state.machines.values()].sort((a, b) => (a.id < b.id ? -1 : 1));
      const others = unit.isTemplate ? [] : machines.filter(({ id }) => !isOn(view, name, id));
      const home = view.state.machines.get(unit.machine?.id ?? "");
      const machineProblem = home?.status === "up" && leading.leader.controllers.get(home.id)?.problem;
      return {
        ...revisionOf(leading),
        unit,
        ...(machineProblem ? { machineProblem } : {}),
        group: [...view.catalog.group(name)],
        stays: viewStays(view.state, name).slice(-STAYS),
        others: others.map((machine) => ({
          machine: refer(machine),
          reasons: against(view, name, machine).map((refusal) => nameReason(view.state, refusal)),
        })),
        events: viewEvents(view.state)
          .filter((event) => event.unit === name)
          .slice(-EVENTS),
      };
    },
  }),
];

const isOn = ({ state, catalog }: View, name: string, machine: string): boolean =>
  !catalog.globals.has(name) && state.placements.get(name)?.machine === machine;

/** Why a machine cannot take the unit with its whole group. */
function against(view: View, name: string, machine: MachineRecord): readonly Refusal[] {
  if (view.catalog.globals.has(name)) return [refuseGlobal(view, name, machine) ?? []].flat();
  const group = view.catalog.group(name);
  const going = group.filter((unit) => isWanted(view, unit));
  return [
    ...refusals(view, going.length > 0 ? going : group, machine),
    ...dataRefusals(view, group, machine.id),
  ];
}
