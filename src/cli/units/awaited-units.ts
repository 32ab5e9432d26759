// A start may wait for a unit that nobody has started. The command keeps waiting, because another command may yet start that unit,
// but it names the unit at once.

import type { UnitView } from "../../api/contract/unit.ts";
import { tell } from "../output/terminal.ts";

/** The states in `StartOrder.describe` that only an operator ends. */
const lasting = /, which (does not exist|has not been started|is failed)/;

/** Returns a function to call with every new view of one of the units `names`, which the command starts. */
export function createAwaitedUnitNotes(names: readonly string[]): (unit: UnitView) => void {
  const named = new Set(names);
  return (unit) => {
    const awaited = unit.startsAfter;
    if (awaited === undefined || named.has(awaited) || !lasting.test(unit.pending ?? "")) return;

    named.add(awaited);
    tell(
      `Warning: ${unit.name} starts only ${unit.pending}; to end the wait, run flotillactl start ${awaited}`,
    );
  };
}
