// A machine's owner may run units that depend on the cluster's. The leader does not observe these, so it asks systemd.

import type { MachineLink } from "../machine/link.ts";
import type { ObservedUnits } from "./observed-units.ts";
import { isAlive } from "./plan.ts";

/**
 * The running units of the machine's own that depend on `name`, directly or through other units. A stop passes through
 * a unit that is down, such as a finished job. "any" ends with the first one. "stopped" lists those that systemd would stop,
 * without passing through the cluster's units: a large group would be searched once for each of them.
 */
export async function findOwnUsers(
  link: MachineLink,
  observed: Pick<ObservedUnits, "has">,
  name: string,
  which: "stopped" | "any",
): Promise<string[]> {
  const found: string[] = [];

  // Each unit that the stop would affect, and whether it runs.
  const reached = new Map([[name, true]]);

  for (const [unit, isUp] of reached) {
    const { stopped, wanting } = await link.dependents(unit);
    const dependents = new Set([...stopped, ...(isUp && which === "any" ? wanting : [])]);
    const others = [...dependents].filter(
      (other) => !reached.has(other) && (which === "any" || !observed.has(other)),
    );

    for (const state of others.length === 0 ? [] : await link.states(others)) {
      const isOwn = !observed.has(state.name);
      const runs = isAlive(state) || (isOwn && (await link.willStart(state.name)));

      if (runs && isOwn) found.push(state.name);
      if (runs && isOwn && which === "any") return found;
      if (runs || stopped.includes(state.name)) reached.set(state.name, runs);
    }
  }

  return found;
}
