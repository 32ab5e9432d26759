// A unit that becomes exclusive stops everywhere, and is placed again once all those stops are proven.

import { FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import { leftBehind } from "../../cluster/placements.ts";
import { mayRunGlobals } from "../../cluster/units.ts";
import { refusals } from "../../schedule/constraint.ts";
import { isExclusive } from "../../schedule/exclusive.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { asIf } from "./checks.ts";

/** Unlike a lack of capacity or a taken port, these refusals do not end with the stop. */
const lastingConstraints = ["Exclusive=", "MachineID=", "MachineMetadata="];

/** A machine that may run the unit without a lease, and on which the leader cannot stop it. */
function unreachableHost(
  { view: { state }, controllers }: Leader,
  unit: string,
  wasGlobal: boolean,
): string | undefined {
  const hosts = [
    ...[...state.loose].flatMap(([id, units]) => (units.includes(unit) ? id : [])),
    ...(wasGlobal ? [...state.machines.keys()].filter((id) => mayRunGlobals(state, id)) : []),
  ];
  return hosts.find((id) => !controllers.get(id)?.link);
}

/** Whether the placement of the unit waits for stops that the leader is about to make. */
export const awaitsStops = (leader: Leader, name: string): boolean =>
  leader.placer
    .refusals(name)
    .some(
      ({ constraint, machine }) => constraint === "takeover" && leader.controllers.get(machine ?? "")?.link,
    ) && leader.view.catalog.group(name).every((unit) => unreachableHost(leader, unit, false) === undefined);

/**
 * Refuses definitions that make running units exclusive, directly or through their group, if those could not be placed again.
 * @throws FlotillaError `start-impossible`
 */
export function refuseUnplaceableExclusive(leader: Leader, units: readonly Unit[]): void {
  const { view, controllers } = leader;
  const { state, catalog } = view;
  const globals = new Set(catalog.globals);

  const runsWithoutLease = (name: string): boolean =>
    (globals.has(name) || state.placements.get(name)?.exclusive === false) &&
    [...controllers.values()].some((machine) => machine.units?.of(name).active === "active");

  asIf(view, units, () => {
    const groups = new Set(units.map(({ name }) => catalog.group(name)));
    for (const name of [...groups].flat()) {
      if (runsWithoutLease(name) && isExclusive(catalog, name)) {
        expectPlacement(leader, name, globals.has(name));
      }
    }
  });
}

function expectPlacement(leader: Leader, name: string, wasGlobal: boolean): void {
  const { view } = leader;

  const refusal = (reason: string, hint: string): FlotillaError =>
    new FlotillaError(
      "start-impossible",
      `${name} would become exclusive and could not start again, so it was not stopped: ${reason}`,
      { hint },
    );

  const id = unreachableHost(leader, name, wasGlobal);
  if (id !== undefined) {
    const machine = view.state.machines.get(id) ?? leftBehind(view.state, id);
    throw refusal(
      `it may still be running on ${machine ? callByAddress(machine) : id}, which is unreachable`,
      `wait for that machine; if it is powered off, first run flotillactl machine confirm-dead ${view.state.machines.get(id)?.address ?? id}`,
    );
  }

  const found = [...view.state.machines.values()].map(
    (machine) =>
      refusals(view, [name], machine).find(({ constraint }) => lastingConstraints.includes(constraint))
        ?.message,
  );
  if (found.every((message) => message !== undefined)) {
    throw refusal([...new Set(found)].join("; "), "correct the unit, or add a machine that can run it");
  }
}
