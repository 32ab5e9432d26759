import type { View } from "./view.ts";
import { isWanted } from "./wanted.ts";

/** The machine that has a unit's files although the unit is not placed there: it moves there, or may have to. */
export function nextMachineOf(view: View, unit: string): string | undefined {
  const { preparing, standby } = view;
  return destinationOf(view, unit) ?? preparing.get(unit) ?? standby.get(unit);
}

/** The target of a planned move. A unit that nothing wants any more goes nowhere, whatever was agreed on. */
function destinationOf(view: View, unit: string): string | undefined {
  const to = view.state.moves.get(unit);
  return to !== undefined && isWanted(view, unit) ? to : undefined;
}

/** The machine that a unit is on its way to by a planned move, until it has proven itself there. */
export const movingTo = (view: View, unit: string): string | undefined =>
  destinationOf(view, unit) ?? view.arriving.get(unit);

/** The units for which `nextMachineOf` names a machine. */
export const unitsWithNextMachine = ({ state, preparing, standby }: View): string[] => [
  ...new Set([...state.moves.keys(), ...preparing.keys(), ...standby.keys()]),
];
