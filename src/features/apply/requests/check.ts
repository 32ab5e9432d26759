import { type Outcome, outcomesOf } from "../../../core/cluster/units.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { GivenUnit } from "../../../core/leader/requests/given-unit.ts";
import { refuseUnloadable } from "../../../core/leader/requests/loadable.ts";
import { submitUnits } from "../../../core/leader/requests/submit.ts";
import { asIf } from "../../../core/leader/requests/submit-checks.ts";
import { reasonToLeave } from "../../../core/schedule/reason-to-leave.ts";

/** What would become of a submitted unit. */
export interface Checked {
  readonly name: string;
  readonly outcome: Outcome;
  /** Why it could not stay on its machine with the new contents. */
  readonly leaves?: string;
}

/** What a submit with `replace` would do to these units. It refuses what that would refuse, and changes nothing. */
export async function checkUnits(leader: Leader, given: readonly GivenUnit[]): Promise<readonly Checked[]> {
  const { view } = leader;
  const checked: Checked[] = [];
  await refuseUnloadable(leader, given);
  await submitUnits(leader, given, { desired: undefined, replace: true }, async (command, units) => {
    const outcomes = outcomesOf(view.state, command);
    asIf(view, units, () => {
      for (const { name, outcome } of outcomes) {
        const machine = view.state.machines.get(view.state.placements.get(name)?.machine ?? "");
        const leaves = outcome === "replaced" && machine ? reasonToLeave(view, name, machine) : undefined;
        checked.push({ name, outcome, ...(leaves === undefined ? {} : { leaves }) });
      }
    });
    return outcomes;
  });
  const asked = new Set(given.map(({ name }) => name));
  return checked.filter(({ name }) => asked.has(name));
}
