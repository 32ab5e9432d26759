// systemd orders units only on one machine. With After= in [X-Flotilla], a unit waits for units on any machine, and
// stops before them. This file tells the machines' controllers which unit a start or a stop must wait for, and wakes
// them when it has ended. local-order.ts adds the order of starts on one machine.

import type { Decision } from "../cluster/command.ts";
import type { MachineRecord } from "../cluster/state.ts";
import { isRunning } from "../reconcile/plan.ts";
import { openRequest } from "../reconcile/requests.ts";
import { wantedOn } from "../reconcile/wanted.ts";
import { closureOf } from "../schedule/catalog.ts";
import type { View } from "../schedule/view.ts";
import { stopsBefore } from "../schedule/wanted.ts";
import { awaitedBy, createAwaitedUnits } from "./awaited-units.ts";
import { isUnobserved } from "./decisions/situation.ts";
import { createLocalOrder, type LocalOrder, type LocalOrderOptions } from "./local-order.ts";
import type { MachineController } from "./machines/controller.ts";

/** Orders starts and stops across machines, by `[X-Flotilla] After=` and by the rules of features. */
export interface StartOrder extends LocalOrder {
  /**
   * The unit that must be active before `unit` starts, and is not. For a global unit, its instance on `machine` counts if there
   * is one.
   */
  startsAfter(unit: string, machine: string): string | undefined;
  /** Whether a start would wait for another unit. */
  isAwaitingTurn(unit: string, machine: string): boolean;
  /** Says if a unit waits for one that nobody will start, or would do so on another machine. */
  whyStranded(unit: string): string | undefined;
  /** The decision that records such a wait of a unit that has not run yet, or its end, if the state lacks that. */
  waitDecision(unit: string, machine: string): Decision | undefined;
  /** The unit that has to stop before `unit` on `machine`, and still runs. */
  stopsAfter(unit: string, machine: string): string | undefined;
  /** Describes the state of an awaited unit, for a message. */
  describe(awaited: string): string;
  /** Wakes the units that wait for these, because these have changed. */
  look(units: Iterable<string>): void;
}

/**
 * A running unit with [X-Flotilla] After= that moves with `unit`, and has to stop first. systemd cannot order the two, because
 * their stops are separate requests.
 */
function movingFollower(
  view: View,
  controllers: ReadonlyMap<string, MachineController>,
  unit: string,
  machine: string,
): string | undefined {
  const controller = controllers.get(machine);
  return stopsBefore(view, unit, machine).find((other) => {
    if (awaitedBy(view, other).length === 0 || !view.catalog.group(unit).includes(other)) return false;

    const seen = controller?.units?.of(other);
    if (!seen || !isRunning(seen) || controller?.unitProblem(other) !== undefined) return false;
    return wantedOn(view, machine, other).kind === "absent";
  });
}

/** The units that stop before `unit`, or before a unit that systemd stops along with it. */
function stopsBeforeRequirers(view: View, unit: string, machine: string): string[] {
  const { catalog } = view;
  const later = (name: string): string[] => [...catalog.followers(name), ...catalog.successors(name)];
  const ordered = new Set(closureOf(unit, later));

  const indirect = closureOf(unit, catalog.requirers)
    .filter((requirer) => requirer !== unit && ordered.has(requirer))
    .flatMap((requirer) => stopsBefore(view, requirer, machine))
    .filter((other) => !closureOf(other, later).includes(unit));

  return [...stopsBefore(view, unit, machine), ...indirect];
}

export function createStartOrder(
  options: Omit<LocalOrderOptions, "isStrandedBy">,
  restartsAfter: (unit: string) => string | undefined = () => undefined,
  awaitedDelivery: (step: "start" | "stop", unit: string, machine: string) => string | undefined = () =>
    undefined,
): StartOrder {
  const { view, controllers } = options;
  const seenOn = (machine: string, unit: string) => controllers.get(machine)?.units?.of(unit);

  const isLaunched = (unit: string) => view.state.units.get(unit)?.desired === "launched";

  /**
   * Whether a unit is about to stop on the machine. It is not awaited if it is unreachable, fails to stop, or is required by a
   * running unit.
   */
  const isStoppingOn = (machine: string, unit: string): boolean => {
    const seen = seenOn(machine, unit);
    if (isUnobserved({ view, machines: controllers }, machine)) return !isLaunched(unit);
    if (isLaunched(unit) || seen === undefined || !isRunning(seen)) return false;
    if (controllers.get(machine)?.unitProblem(unit) !== undefined) return false;

    const wanted = wantedOn(view, machine, unit);
    return wanted.kind !== "needed" || openRequest(wanted.requests, seen)?.kind === "stop";
  };

  /**
   * Whether `other` is still stopping. If one of the two units is global, only instances on the same machine count. The exception
   * is a global unit that follows the other by [X-Flotilla] After=: then all instances count.
   */
  const isStopping = (other: string, unit: string, machine: string): boolean => {
    const home = view.state.placements.get(other)?.machine;
    if (view.catalog.globals.has(unit)) {
      return (home === undefined || home === machine) && isStoppingOn(machine, other);
    }

    if (home !== undefined) return isStoppingOn(home, other);

    // The dependencies of a destroyed unit are no longer known.
    const isEverywhere = !view.state.units.has(unit) || view.catalog.followers(unit).has(other);
    const places = isEverywhere ? [...controllers.keys()] : [machine];
    return places.some((id) => isStoppingOn(id, other));
  };

  /** The units that wait for each unit. They are reconciled again when it changes. */
  const waiters = new Map<string, Set<string>>();

  const noteWaiting = (unit: string, awaited: string | undefined): string | undefined => {
    if (awaited !== undefined) waiters.set(awaited, (waiters.get(awaited) ?? new Set()).add(unit));
    return awaited;
  };

  const isStaying = (machine: MachineRecord | undefined) => machine?.status === "up" && !machine.isRemoving;

  const { firstMissing, describe, whyStranded, isStrandedBy, waitDecision } = createAwaitedUnits(
    view,
    controllers,
  );
  const { queuesAfter, isDelayed } = createLocalOrder({ ...options, isStrandedBy });

  const awaitedUnit = (unit: string, machine: string): string | undefined =>
    restartsAfter(unit) ?? firstMissing(unit, machine);

  return {
    startsAfter: (unit, machine) =>
      noteWaiting(unit, awaitedUnit(unit, machine) ?? awaitedDelivery("start", unit, machine)),
    queuesAfter: (unit, machine) => noteWaiting(unit, queuesAfter(unit, machine)),
    isDelayed,
    isAwaitingTurn: (unit, machine) => awaitedUnit(unit, machine) !== undefined || isDelayed(unit, machine),
    stopsAfter: (unit, machine) => {
      const delivery = isStaying(view.state.machines.get(machine)) && awaitedDelivery("stop", unit, machine);
      if (delivery) return noteWaiting(unit, delivery);

      const isHere = view.state.placements.get(unit)?.machine === machine || view.catalog.globals.has(unit);
      if (isHere && restartsAfter(unit)) return noteWaiting(unit, restartsAfter(unit));

      // Only planned stops and moves wait.
      if (!isHere || !isStaying(view.state.machines.get(machine))) return undefined;
      if (view.state.moves.has(unit)) {
        return noteWaiting(unit, movingFollower(view, controllers, unit, machine));
      }

      if (isLaunched(unit)) return undefined;

      const before = stopsBeforeRequirers(view, unit, machine);
      return noteWaiting(
        unit,
        before.find((other) => isStopping(other, unit, machine)),
      );
    },
    describe,
    whyStranded,
    waitDecision,
    look: (units) => {
      for (const unit of units) {
        const waiting = waiters.get(unit) ?? [];
        waiters.delete(unit);

        for (const other of waiting) {
          for (const controller of controllers.values()) {
            if (controller.waitsFor(other) === unit) controller.settle(other);
          }
        }
      }
    },
  };
}
