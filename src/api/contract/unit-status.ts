// Clients see a unit only through the API's view of it. This file extracts the facts from that view by which
// core/unit/status.ts judges whether the unit is up, so that they reach the same result as the leader.

import { type StatusFacts, servingStatus, type UnitStatus, unitStatus } from "../../core/unit/status.ts";
import type { Observed, UnitView } from "./unit.ts";

const factsOn = (
  { rests, reasons, health, replication }: UnitView,
  on: Observed | undefined,
): StatusFacts => ({
  systemd: !on ? "unplaced" : on.active === "unknown" ? "unreachable" : on,
  start: on?.start,
  rest: rests,
  stepProblem: reasons.find(
    ({ constraint, machine }) => constraint === "machine" && machine === on?.machine.id,
  )?.message,
  health,
  role: replication?.role,
});

/** The status of a unit's last requested start on one of its machines. */
export const statusOn = (unit: UnitView, on: Observed | undefined): UnitStatus =>
  unitStatus(factsOn(unit, on));

/** The status that clients see there, even if the process is about to be restarted. */
export const servingStatusOn = (unit: UnitView, on: Observed | undefined): UnitStatus =>
  servingStatus(factsOn(unit, on));

/** The status of the process alone, whatever its health. */
export const processStatus = (on: Observed): UnitStatus =>
  unitStatus({ systemd: on.active === "unknown" ? "unreachable" : on, start: on.start });

/** Whether any process of the unit runs there. */
export const isRunning = (on: Observed): boolean =>
  processStatus({ ...on, start: undefined }).state === "ready";

export const isLaunched = ({ desired, isTemplate }: UnitView): boolean =>
  desired === "launched" && !isTemplate;

/** A finished job is inactive, and so is a global mount that no unit needs. */
export const mayBeInactive = ({ rests, isGlobal, type, runsOnce }: UnitView): boolean =>
  rests === "done" || (isGlobal && (type !== "service" || runsOnce === true));
