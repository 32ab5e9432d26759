// A release also restarts the launched units that require the changed one. It has succeeded only if they come back.

import type { UnitView } from "../../api/contract/unit.ts";
import { tell } from "../output/terminal.ts";
import type { Session } from "../session.ts";
import { judge } from "./verdict.ts";
import { type UnitFailure, waitForUnits } from "./wait.ts";

/** The dependents of these units that have failed. Call it before the release, which is not to blame for them. */
export async function failedDependents(
  { client }: Session,
  released: readonly UnitView[],
): Promise<string[]> {
  const names = [...new Set(released.flatMap(({ dependents = [] }) => dependents))];
  if (names.length === 0) return [];

  const { units } = await client.units({ names });
  return units.filter(hasFailed).map(({ name }) => name);
}

/** A unit that was starting, or whose state was unknown, has not failed. */
const hasFailed = (unit: UnitView): boolean =>
  ["failed", "lacking"].includes(judge({ ...unit, undone: undefined }, "launched", []).kind);

/**
 * Waits for the dependents of the released units, other than `except`. Returns those that do not come back. One of
 * `failedBefore` only draws a warning.
 */
export async function awaitDependents(
  session: Session,
  released: readonly UnitView[],
  failedBefore: readonly string[],
  except: readonly string[],
  timeoutMs: number,
): Promise<UnitFailure[]> {
  const required = released.filter(({ dependents }) => dependents).map(({ name }) => name);
  if (required.length === 0) return [];

  // The command itself may have stopped or changed some of them.
  const { units } = await session.client.units({ names: required });
  const all = new Set(units.flatMap(({ dependents = [] }) => dependents));
  const names = [...all].filter((name) => !except.includes(name));
  const missing = await waitForUnits(session, { names, goal: "launched", timeoutMs, isPatient: false });

  const failures = missing.filter(({ name }) => !failedBefore.includes(name));
  for (const { name } of missing.filter(({ name }) => failedBefore.includes(name))) {
    tell(`Warning: ${name} is down, as it was before the release; see flotillactl why ${name}`);
  }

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
