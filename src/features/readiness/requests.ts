// A restart stops a working service, which may then be unable to start, for example because its program is gone. This
// file asks the machine beforehand, and refuses such a restart.

import type { Leader } from "../../core/leader/leader.ts";
import { asIf } from "../../core/leader/requests/checks.ts";
import type { RequestHooks } from "../../core/leader/requests/hooks.ts";
import { TURN_UNITS, timedCheck } from "../../core/leader/requests/turns.ts";
import { reasonToLeave } from "../../core/schedule/eviction.ts";
import { refuseGlobal } from "../../core/schedule/fleet-rules.ts";
import { withUsers } from "../../core/schedule/wanted.ts";
import type { Unit } from "../../core/unit/unit.ts";
import { nestedMountsOf } from "../containers/scripts/pinned-mounts.ts";
import { refuseFailingStarts } from "./controller/refusal.ts";
import { surveyStarts } from "./controller/survey.ts";
import { certainCheckOf, type StartCheck } from "./decisions/start.ts";

/** The machines on which a unit runs, and is to run again. Elsewhere, a failed start takes nothing away. */
function machinesServing({ view, controllers }: Leader, unit: string): string[] {
  const { state, catalog } = view;
  if (state.units.get(unit)?.desired !== "launched") return [];

  const isGlobal = catalog.globals.has(unit);
  return [...state.machines.values()]
    .filter(({ id }) => isGlobal || id === view.homeOf(unit))
    .filter(({ id }) => controllers.get(id)?.units?.of(unit).active === "active")
    .filter((machine) => (isGlobal ? refuseGlobal : reasonToLeave)(view, unit, machine) === undefined)
    .map(({ id }) => id);
}

/** @throws FlotillaError `start-impossible` */
async function checkRestart(
  leader: Leader,
  names: readonly string[],
  definitions: readonly Unit[],
): Promise<void> {
  const { view } = leader;
  const restarted = [...new Set([...names, ...withUsers(view, names)])];
  const checks = new Map<string, StartCheck[]>();

  const checksOf = (unit: string) => {
    const machines = machinesServing(leader, unit);
    const check = machines.length > 0 && certainCheckOf(view, unit, nestedMountsOf(view, unit));
    return check ? machines.map((id) => ({ id, check })) : [];
  };

  for (let index = 0; index < restarted.length; index += TURN_UNITS) {
    if (index > 0) await new Promise(setImmediate);
    const batch = restarted.slice(index, index + TURN_UNITS);
    const changed = definitions.filter(({ name }) => batch.includes(name));
    const found = await timedCheck(leader, batch, () => asIf(view, changed, () => batch.flatMap(checksOf)));
    for (const { id, check } of found) checks.set(id, [...(checks.get(id) ?? []), check]);
  }

  await refuseFailingStarts(leader, checks, "start-impossible", (unit) =>
    view.catalog.globals.has(unit)
      ? "exclude the machine with MachineMetadata="
      : `first run flotillactl move ${unit}`,
  );
}

export const hooks: RequestHooks = {
  checkRestart,
  refresh: async (leader, unit) => {
    if (leader.view.state.placements.has(unit)) await surveyStarts(leader, leader.view.catalog.group(unit));
  },
};
