// An interrupted apply leaves units that count as unchanged, although their start can still fail. The next apply waits for them.

import type { UnitView } from "../../../api/contract/unit.ts";
import { isLaunched } from "../../../api/contract/unit-status.ts";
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

/** Fails unless the starts succeed. A release that is still being verified can be rolled back, so it gets the whole timeout. */
export async function awaitEarlierStarts(
  session: Session,
  { units, known }: DirectorySurvey,
  plan: Plan,
  timeoutMs: number,
): Promise<void> {
  const unchanged = new Set(units.map(({ unit }) => unit.name));
  for (const { name } of [...plan.changes, ...plan.prerequisites, ...plan.stuck]) unchanged.delete(name);

  // After TimeoutStartSec=, the cluster's start has ended, and Restart= begins the next attempt.
  const isStarting = ({ trial, runsOnce, observed }: UnitView): boolean =>
    trial ??
    (!runsOnce && observed.some(({ start, active }) => start === "under-way" || active === "activating"));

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

  await throwOnFailures(session, failures, timeoutMs);
}
