// A release also restarts the launched units that require the changed one. It has succeeded only if they come back.

import type { UnitView } from "../../api/contract/unit.ts";
import { tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { type UnitFailure, waitForUnits } from "./wait.ts";

/** Waits for the dependents of the released units, other than `except`. Returns those that do not come back. */
export async function awaitDependents(
  session: Session,
  released: readonly UnitView[],
  except: readonly string[],
  timeoutMs: number,
): Promise<UnitFailure[]> {
  const required = released.filter(({ dependents }) => dependents).map(({ name }) => name);
  if (required.length === 0) return [];

  // The command itself may have stopped or changed some of them.
  const { units } = await session.client.units({ names: required });
  const all = new Set(units.flatMap(({ dependents = [] }) => dependents));
  const names = [...all].filter((name) => !except.includes(name));
  const failures = await waitForUnits(session, { names, goal: "launched", timeoutMs, isPatient: false });

  for (const { name, dependents } of units) {
    const down = failures.map((failure) => failure.name).filter((other) => dependents?.includes(other));
    if (down.length > 0) {
      tell(
        `The release of ${name} stays in effect, but ${down.join(", ")} did not come back; see flotillactl journal ${name}`,
      );
    }
  }

  return failures;
}
