// The two small steps that an apply repeats in several phases: requesting a state for some units, and waiting until
// they have reached it.

import type { DesiredState, UnitView } from "../../../api/contract/unit.ts";
import { callOnTerminal } from "../../../cli/machines/names.ts";
import { print } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import type { Goal } from "../../../cli/units/verdict.ts";
import { type UnitFailure, type Wait, waitForUnits } from "../../../cli/units/wait.ts";
import { desires } from "../../../core/cluster/units.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { nameOf } from "./stages.ts";

/** Sets the desired state of each unit. */
export async function setStates<Named extends { readonly name: string }>(
  { client }: Session,
  units: readonly Named[],
  stateOf: (unit: Named) => DesiredState,
): Promise<void> {
  for (const desired of desires) {
    const names = units.filter((unit) => stateOf(unit) === desired).map(nameOf);
    if (names.length > 0) await client.desire({ names, desired });
  }
}

/** Waits for the units to reach the goal, and prints each that does. Returns the failures. */
export async function attempt(
  session: Session,
  names: readonly string[],
  goal: Goal,
  timeoutMs: number,
  request: Pick<Wait, "revised" | "definitions"> = {},
): Promise<readonly UnitFailure[]> {
  const onReached = (name: string, unit: UnitView | undefined) => {
    const where = unit?.machine && goal !== "gone" ? ` on ${callOnTerminal(unit.machine)}` : "";
    print(`Unit ${name} ${goal === "gone" ? "removed" : goal}${where}`);
  };

  return waitForUnits(session, { ...request, names, goal, timeoutMs, isPatient: false, onReached });
}

/** Like `attempt`, but throws if any unit fails. */
export async function reach(
  session: Session,
  names: readonly string[],
  goal: Goal,
  timeoutMs: number,
): Promise<void> {
  const failures = await attempt(session, names, goal, timeoutMs);
  const failed = failures.filter(({ verdict }) => verdict.kind === "failed").map(nameOf);

  await throwOnFailures(session, failures, timeoutMs).catch((error: unknown) => {
    if (goal !== "launched" || failed.length === 0 || !hasCode(error, "unit-not-reached")) throw error;

    // Another apply would only report the same failure, because the unit has not changed.
    const hint = `${error.hint}; to try again, run flotillactl start ${failed.join(" ")}`;
    throw new FlotillaError(error.code, error.message, { hint });
  });
}
