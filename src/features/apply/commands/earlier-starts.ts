// An interrupted apply leaves units that count as unchanged, although their start can still fail. The next apply waits for them.

import type { UnitView } from "../../../api/contract/unit.ts";
import { isLaunched } from "../../../api/contract/unit-status.ts";
import { tell } from "../../../cli/output/terminal.ts";
import type { Session } from "../../../cli/session.ts";
import { throwOnFailures } from "../../../cli/units/failures.ts";
import { definitionsOf } from "../../../cli/units/request.ts";
import { waitForUnits } from "../../../cli/units/wait.ts";
import type { Plan } from "./plan.ts";
import type { DirectorySurvey } from "./survey.ts";

const OLD_START_MS = 30_000;

/**
 * A start gets what is left of the timeout since it began. A unit may wait in ExecStartPre= for days, and each apply would
 * otherwise take its whole timeout.
 */
export function patienceFor(starting: readonly UnitView[], timeoutMs: number, nowMs: number): number {
  const remainders = starting
    .flatMap(({ observed }) => observed.flatMap(({ since }) => since ?? []))
    .map((since) => Date.parse(since) + timeoutMs - nowMs);

  return Math.min(timeoutMs, Math.max(OLD_START_MS, ...remainders));
}

/** A start that is merely slow draws a warning. A release that is still being verified can be rolled back, so it has to end. */
export async function awaitEarlierStarts(
  session: Session,
  { units, known }: DirectorySurvey,
  plan: Plan,
  timeoutMs: number,
): Promise<void> {
  const unchanged = new Set(units.map(({ unit }) => unit.name));
  for (const { name } of [...plan.changes, ...plan.prerequisites, ...plan.stuck]) unchanged.delete(name);

  const isStarting = ({ trial, runsOnce, observed }: UnitView): boolean =>
    trial ?? (!runsOnce && observed.some(({ start }) => start === "under-way"));

  const starting = known.filter((unit) => unchanged.has(unit.name) && isLaunched(unit) && isStarting(unit));
  const revised = starting.filter(({ trial }) => trial).map(({ name }) => name);

  const failures = await waitForUnits(session, {
    names: starting.map(({ name }) => name),
    revised,
    definitions: definitionsOf(starting, starting),
    goal: "launched",
    timeoutMs: revised.length > 0 ? timeoutMs : patienceFor(starting, timeoutMs, session.clock.wall()),
    isPatient: false,
  });

  const slow = failures.filter(({ name, isLate }) => isLate && !revised.includes(name));
  if (slow.length > 0) {
    tell(
      `Warning: still starting: ${slow.map(({ name }) => name).join(", ")}; see flotillactl why ${slow[0]?.name}`,
    );
  }

  const failed = failures.filter((failure) => !slow.includes(failure));
  await throwOnFailures(session, failed, timeoutMs);
}
