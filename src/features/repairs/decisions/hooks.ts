// A user may run a command with the data of a service that is stopped or keeps crashing. The service must then not
// start or move until the command ends. This reservation is called a repair. This file decides when one is needed, and
// when the machine is ready for the command.

import type { CommandOf } from "../../../core/cluster/command.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { servingStatusOn, startOn } from "../../../core/leader/decisions/status.ts";
import { isRunning, plan } from "../../../core/reconcile/plan.ts";
import { wantedOn } from "../../../core/reconcile/wanted.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import { placementsByMachine } from "../../../core/schedule/move.ts";
import type { View } from "../../../core/schedule/view.ts";
import { needsOf, withUsers } from "../../../core/schedule/wanted.ts";
import { backupUnitsInGroup } from "../../datasets/decisions/spec.ts";
import { crashLoopOf } from "../../health/decisions/health.ts";
import { describeRepair } from "../state.ts";

/** How long a process must have lasted before a command runs beside it: normally, and after a crash loop. */
const STEADY_MS = 3_000;
const RECOVERED_MS = 15_000;

/**
 * Whether a command for this service needs a repair. Without one, it runs beside the service, which stays free to start and move.
 * Undefined: the service is starting, and may be about to crash.
 */
export function needsRepair(now: Situation, name: string): boolean | undefined {
  const { state, catalog } = now.view;
  const [unit, placement] = [catalog.get(name), state.placements.get(name)];
  const observed = now.machines.get(placement?.machine ?? "")?.units;

  // The data of a replica set change only through its primary.
  if (!unit || !placement || !observed || unit.flotilla.primary) return false;

  const { machine, exclusive } = placement;
  const { code } = servingStatusOn(now, name, machine);
  if (state.repairs.has(name) || code === "restarting") return true;

  const seen = observed.of(name);
  if (isRunning(seen)) {
    // The machine's clock only affects how long the request waits.
    const ageMs = now.wallMs - (seen.state?.sinceUs ?? 0) / 1_000;
    return code === "running" && ageMs > (crashLoopOf(state, name) ? RECOVERED_MS : STEADY_MS)
      ? false
      : undefined;
  }

  const hasCrashed = code === "process-failed" && !unit.runsOnce;
  const isAboutToStart = (startOn(state, name, machine, seen) ?? "done") !== "done";
  if (exclusive && (hasCrashed || seen.gate === undefined)) return true;
  if (isAboutToStart) return undefined;

  // command.sh creates the networks, volumes and images of Quadlet itself.
  return [...catalog.requirements(name)].some(
    (other) =>
      !isRunning(observed.of(other)) &&
      !catalog.get(other)?.runsOnce &&
      !/-(network|volume|image)\.service$/.test(other),
  );
}

export function beginCommand(
  view: View,
  { unit, machine, bootId }: Placement,
  id: string,
): CommandOf<"repair-begin"> {
  const units = placementsByMachine(view, closureOf(unit, view.catalog.requirements)).flatMap(
    (placed) => placed.units,
  );
  return { kind: "repair-begin", unit, id, held: { machine, bootId, units }, again: withUsers(view, [unit]) };
}

/** A unit whose state on the machine does not yet match the present phase of the service's repair. */
export function unpreparedUnit({ view, machines }: Situation, service: string): string | undefined {
  const machine = view.homeOf(service) ?? "";
  const observed = machines.get(machine)?.units;
  if (!observed || isRunning(observed.of(service))) return service;

  const needed = needsOf(view, service);
  const backupUnits = backupUnitsInGroup(view.catalog, service).filter(
    (by) => view.homeOf(by) === machine && needed.includes(view.catalog.get(by)?.flotilla.backup?.of ?? ""),
  );

  return [...needed, ...backupUnits].find((unit) => {
    const wanted = wantedOn(view, machine, unit);
    if (wanted.kind === "absent") return view.state.units.has(unit);
    return plan(wanted, observed.of(unit), (other) => other !== service).steps.length > 0;
  });
}

export const hooks: DecisionHooks = {
  whyReserved: ({ state }, unit) => {
    const repair = state.repairs.get(unit);
    return repair && describeRepair(unit, repair);
  },
};
