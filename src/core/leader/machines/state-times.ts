// Listings show since when a unit has been in its state. A new leader has not seen that change, so this file asks the
// unit's machine when somebody wants to know.

import pLimit from "p-limit";
import type { Leader } from "../leader.ts";
import type { MachineController } from "./controller.ts";

/** The number of machines that are queried at once. A hundred would delay lease renewals. */
const MACHINES_AT_ONCE = 10;

/**
 * Reads when these units entered their state, unless this leader has observed the change itself. systemd's list omits that time,
 * and one call for each unit is too costly for a new leader, so it is read only for display.
 */
export async function dateUnits(leader: Leader, names: Iterable<string>): Promise<void> {
  const undated = new Map<MachineController, string[]>();
  for (const name of names) {
    for (const controller of homesOf(leader, name)) {
      const state = controller.units?.of(name).state;
      if (!state || state.active === "inactive" || state.sinceUs !== undefined) continue;

      const units = undated.get(controller) ?? [];
      units.push(name);
      undated.set(controller, units);
    }
  }

  const inTurn = pLimit(MACHINES_AT_ONCE);
  await Promise.all([...undated].map(([home, units]) => inTurn(() => dateOn(leader, home, units))));
}

function homesOf({ view: { state, catalog }, controllers }: Leader, name: string): MachineController[] {
  if (catalog.globals.has(name)) return [...controllers.values()];
  const home = controllers.get(state.placements.get(name)?.machine ?? "");
  return home ? [home] : [];
}

async function dateOn(
  { watchers }: Leader,
  home: MachineController,
  units: readonly string[],
): Promise<void> {
  // The controller reports a machine that does not answer, and these times are optional.
  const states = (await home.link?.states(units, true).catch(() => [])) ?? [];
  const dated = states.filter(({ name, active, sub, sinceUs }) => {
    const known = home.units?.of(name).state;

    // A change that was signalled meanwhile has its own time.
    if (known?.sinceUs !== undefined || known?.active !== active || known.sub !== sub || !sinceUs) {
      return false;
    }

    home.units?.noteState({ ...known, sinceUs });
    return true;
  });

  watchers.touch(dated.map(({ name }) => name));
}
