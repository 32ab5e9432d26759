// A unit that should leave its machine may fail to stop. This file decides how long to wait for it. After that, a
// planned move is cancelled, and a machine that shuts down may proceed without it.

import type { Decision } from "../../cluster/command.ts";
import type { Placement } from "../../cluster/state.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { wantedOn } from "../../reconcile/wanted.ts";
import { firstAnswer } from "../../schedule/hooks.ts";
import type { View } from "../../schedule/view.ts";
import type { Verdict } from "../queue.ts";
import { isUnobserved, type Situation } from "./situation.ts";

/**
 * How long a unit may fail to stop before its planned move is cancelled, in milliseconds. The time counts from the first failure:
 * a stop in progress may take as long as the unit allows (TimeoutStopSec=, TimeoutSec=).
 */
export const REFUSING_MS_MAX = 10_000;

/** Cancels the planned move of a unit that fails to stop, so that its group runs again. */
export function decideDeparture(now: Situation, unit: string): Verdict<Decision> {
  const { view, machines } = now;
  const placement = view.state.placements.get(unit);
  if (!placement) return {};

  const finalWork = firstAnswer((hooks) => hooks.decideFinalWork?.(now, placement));
  if (finalWork) return finalWork;

  const { machine } = placement;
  const seen = machines.get(machine);
  const problem = seen?.unitProblem(unit);
  if (problem === undefined) return {};

  const { kind } = wantedOn(view, machine, unit);
  const isUp = isRunning({ active: seen?.units?.of(unit).active });
  const isRefusal = kind === "absent" || (kind === "loaded" && isUp);
  if (!isRefusal) return {};

  return { ...cancelDeparture(view, placement, problem), stableForMs: REFUSING_MS_MAX };
}

/** Keeps a unit, and those that move with it, on their machine. */
export function cancelDeparture(view: View, { unit, machine }: Placement, reason: string): Verdict<Decision> {
  const units = stayingWith(view, unit, machine);

  // No unit can stay on a machine that shuts down. It waits until the machine is off.
  if (!units || view.state.machines.get(machine)?.status !== "up") return {};
  return { task: { kind: "stay", machine, units, reason } };
}

/** The moving units that have to stay together. Undefined: they come from different machines, so they cannot. */
function stayingWith({ state, catalog }: View, unit: string, machine: string): string[] | undefined {
  const { moves, placements, homes } = state;
  if (!moves.has(unit)) return [unit];

  const units = catalog.group(unit).filter((one) => moves.has(one));
  const isFromHere = (one: string) => (placements.get(one)?.machine ?? homes.get(one)) === machine;
  return units.every(isFromHere) ? units : undefined;
}

/**
 * Lets a shutdown proceed although units are still placed on the machine, because they have stopped making progress: a mount
 * is busy, or the final backup fails. A service that is stopping is limited only by its TimeoutStopSec=.
 */
export function decideShutdown({ view, machines }: Situation, id: string): Verdict<"proceed"> {
  if (view.state.machines.get(id)?.status !== "draining" || isUnobserved({ view, machines }, id)) return {};

  const placed = [...view.placedOn(id)];

  const isStopping = (unit: string): boolean =>
    unit.endsWith(".service") && machines.get(id)?.units?.of(unit).active === "deactivating";

  const finalWorkMs = (units: readonly string[]): number =>
    firstAnswer((hooks) => hooks.finalWorkMs?.(view, units)) ?? 0;

  // Final work that fails is repeated, and its stops must not restart the wait.
  if (placed.some((unit) => isStopping(unit) && finalWorkMs([unit]) === 0)) return {};
  return { task: "proceed", stableForMs: REFUSING_MS_MAX + finalWorkMs(placed) };
}
