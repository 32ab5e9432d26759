import type { DesiredState, UnitView } from "../../../api/contract/unit.ts";
import { callOnTerminal } from "../../../cli/output/machine-name.ts";
import { print } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/shortfall.ts";
import type { Goal } from "../../../cli/units/verdict.ts";
import { type UnitFailure, waitForUnits } from "../../../cli/units/wait.ts";
import { desires } from "../../../core/cluster/units.ts";

export const nameOf = ({ name }: { readonly name: string }): string => name;

/** Asks the cluster for a state of each unit. */
export async function setStates<Unit extends { readonly name: string }>(
  { client }: Session,
  units: readonly Unit[],
  stateOf: (unit: Unit) => DesiredState,
): Promise<void> {
  for (const desired of desires) {
    const names = units.filter((unit) => stateOf(unit) === desired).map(nameOf);
    if (names.length > 0) await client.desire({ names, desired });
  }
}

/** Waits until the units are where they should be, and tells it of each. Returns those that do not get there. */
export async function attempt(
  session: Session,
  names: readonly string[],
  goal: Goal,
  timeoutMs: number,
  revised: readonly string[] = [],
): Promise<readonly UnitFailure[]> {
  const onReached = (name: string, unit: UnitView | undefined) => {
    const where = unit?.machine && goal !== "gone" ? ` on ${callOnTerminal(unit.machine)}` : "";
    print(`Unit ${name} ${goal === "gone" ? "removed" : goal}${where}`);
  };
  return waitForUnits(session, { names, revised, goal, timeoutMs, isPatient: false, onReached });
}

/** As `attempt`, but throws about those that do not get there. */
export async function reach(
  session: Session,
  names: readonly string[],
  goal: Goal,
  timeoutMs: number,
): Promise<void> {
  await throwOnFailures(session, await attempt(session, names, goal, timeoutMs), timeoutMs);
}
