// After each log entry, the leader must react to what has changed without looking at every unit again. This file finds
// the units that a change can affect, such as the rest of a group or the users of a port. It hands them to the placer
// and to the controllers of their machines.

import { describeError } from "../../util/error.ts";
import type { Changes } from "../cluster/command.ts";
import type { MachineRecord } from "../cluster/state.ts";
import { hooksOf } from "../feature.ts";
import { needrestartFile } from "../lease/machine-files.ts";
import { closureOf, groupFilter } from "../schedule/catalog.ts";
import { collisionsOf } from "../schedule/collisions.ts";
import { implicitInstances, implicitInstancesOf } from "../schedule/implicit-instances.ts";
import { pulledInBy } from "../schedule/pulled-in.ts";
import { updateFailoverTargets } from "../schedule/schedule.ts";
import type { View } from "../schedule/view.ts";
import { spawnedBy, spawnerOn } from "../schedule/wanted.ts";
import { createBacklog } from "./backlog.ts";
import type { Leader } from "./leader.ts";
import type { MachineController } from "./machines/controller.ts";
import type { Placer } from "./placer.ts";
import { proposeUntilTaken } from "./propose.ts";
import { followShutdowns } from "./shutdowns.ts";
import type { Watchers } from "./watchers.ts";

/** How long a machine is suspect before others prepare for its units, in milliseconds. Most suspicions end sooner. */
const PREPARE_AFTER_MS = 1_000;

interface ChangeOptions {
  readonly context: Leader;
  readonly placer: Placer;
  readonly watchers: Watchers;
  /** Creates or ends the controllers of these machines, to match the state. */
  readonly syncMachines: (machines: Iterable<string>) => void;
}

/** Starts the work that follows from a log entry, only for the units that it changed and those that depend on them. */
export function followChanges({ context, placer, watchers, syncMachines }: ChangeOptions) {
  const { view, log, controllers } = context;
  const hooks = hooksOf("controller");

  const settleInBatches = createBacklog(context.clock, (units) => {
    for (const unit of units) {
      for (const controller of controllers.values()) {
        if (concerns(view, controller, unit)) controller.settle(unit);
      }
    }
  });

  const settle = (units: Iterable<string>): void => settleInBatches(new Set(units));

  // The units of a group are released one by one, and the placer examines the whole group each time.
  const placeReleased = createBacklog(context.clock, (units) => placer.consider(units, true), Infinity);
  const shutdowns = followShutdowns(context);
  const leaving = new Set<string>();

  const noteLeaving = (machines: Iterable<string>): void => {
    for (const id of machines) {
      const machine = view.state.machines.get(id);
      if (machine?.isRemoving || machine?.status === "draining") leaving.add(id);
      else leaving.delete(id);
    }
  };

  /** Lets machines shut down or be removed once nothing is placed on them. */
  const finishDepartures = (): void => {
    shutdowns.look(leaving);
    for (const id of leaving) {
      const machine = view.state.machines.get(id);
      const controller = controllers.get(id);
      if (!machine || view.placedOn(id).size > 0) continue;

      if (machine.status === "draining") shutdowns.proceed(id);
      if (!machine.isRemoving || !isCleaned(view, machine, controller)) continue;

      leaving.delete(id);
      Promise.resolve(controller?.link?.removeFiles([needrestartFile.path]))
        .catch((error) => log("info", describeError(error), { machine: id }))
        .then(() => proposeUntilTaken(context, { kind: "forget-machine", machine: id }))
        .then((answer) => void (answer.ok || leaving.add(id)))
        .catch((error) => log("info", describeError(error), { machine: id }));
    }
  };

  noteLeaving(view.state.machines.keys());

  const prepareFailoverTargets = (id: string): void => {
    const machine = view.state.machines.get(id);
    const units = machine ? updateFailoverTargets(view, machine) : [];
    for (const unit of units) for (const controller of controllers.values()) controller.settle(unit);
  };

  const followSuspicion = (id: string): void => {
    if (view.state.machines.get(id)?.status === "suspect") {
      context.clock.after(PREPARE_AFTER_MS, () => prepareFailoverTargets(id));
    } else {
      prepareFailoverTargets(id);
    }
  };

  return {
    changed: (changes: Changes): void => {
      // The view forgets destroyed units and their dependencies, so these are read first.
      const before = tiedTo(view, changes.units);
      const startedBefore = startedWith(view, [...changes.units, ...before]);
      const rivalsBefore = globalsInConflict(view, changes.units);
      const collidedBefore = colliding(view, changes.units);

      view.update(changes.units);
      syncMachines(changes.machines);

      const units = new Set([...changes.units, ...before, ...tiedTo(view, changes.units)]);
      if (changes.proofs.length > 0) placeReleased(units);
      else placer.consider(units, true);

      settle([...units, ...startedBefore, ...startedWith(view, units)]);
      settle([...rivalsBefore, ...globalsInConflict(view, changes.units)]);
      settle([...changes.units].flatMap((unit) => neighboursReplacedBy(view, unit)));

      for (const id of changes.machines) {
        settle([...view.placedOn(id), ...view.catalog.globals, ...implicitInstances(view.catalog).keys()]);
        for (const unit of view.state.loose.get(id) ?? []) controllers.get(id)?.settle(unit);
        controllers.get(id)?.checkSuspicion();
        followSuspicion(id);
      }

      for (const unit of changes.units) {
        if (hooks.some(({ electsFailoverTarget }) => electsFailoverTarget?.(unit))) {
          prepareFailoverTargets(view.homeOf(unit) ?? "");
        }
      }

      // The guards receive the lease settings when a connection is set up.
      if (changes.isLease) {
        for (const controller of controllers.values()) controller.renew("the lease settings changed");
      }

      noteLeaving(changes.machines);
      shutdowns.look(changes.machines);
      finishDepartures();
      watchers.touch([...units, ...collidedBefore, ...colliding(view, changes.units)]);
      watchers.touchMachines(changes.machines);
    },
    finishDepartures,
    end: shutdowns.end,
  };
}

/**
 * Whether no unit file is left on the machine. One that is briefly disconnected may still have files, including those of global
 * units.
 */
function isCleaned(
  { state }: View,
  { id, status }: MachineRecord,
  controller: MachineController | undefined,
): boolean {
  const observedUnits = controller?.units;
  if (!observedUnits) return status === "enrolled" || status === "lost";
  return [...observedUnits.units()].length === 0 && !state.loose.has(id);
}

function concerns(view: View, controller: MachineController, unit: string): boolean {
  return (
    view.placedOn(controller.machine).has(unit) ||
    view.catalog.globals.has(unit) ||
    implicitInstances(view.catalog)
      .get(unit)
      ?.owners.some((owner) => concerns(view, controller, owner)) ||
    controller.units?.has(unit) === true ||
    spawnerOn(view, unit, controller.machine) !== undefined
  );
}

/** The units on the machine of a unit that has Replaces=. */
function neighboursReplacedBy({ catalog, state, placedOn }: View, unit: string): string[] {
  const home = state.placements.get(unit)?.machine;
  return home !== undefined && catalog.get(unit)?.fleet.replaces.length ? [...placedOn(home)] : [];
}

/** Global units that may start or stop somewhere because these units have changed. */
function globalsInConflict({ catalog }: View, units: Iterable<string>): string[] {
  const hasConflicts = (name: string) => (catalog.get(name)?.fleet.conflicts.length ?? 0) > 0;
  const isAny = [...units].some(hasConflicts);
  return [...catalog.globals].filter((name) => isAny || hasConflicts(name));
}

/** The units that share a port with these. Their port collision may begin or end. */
const colliding = (view: View, units: Iterable<string>): string[] =>
  [...units].flatMap((name) => collisionsOf(view, name).map(({ unit }) => unit));

/** The units that systemd may start for these, or that may wait for these, outside their groups. The placer ignores them. */
function startedWith({ catalog }: View, units: Iterable<string>): string[] {
  const changed = [...units];
  const named = new Set(changed.flatMap((unit) => pulledInBy(catalog, unit)));

  for (const unit of named) {
    for (const other of [...pulledInBy(catalog, unit), ...catalog.requirements(unit)]) {
      named.add(other);
    }
  }

  const waiting = changed.flatMap((unit) => [...catalog.namers(unit), ...catalog.components(unit)]);
  const instances = changed.flatMap((unit) => implicitInstancesOf(catalog, unit));

  // An owner may wait for an instance that no longer exists.
  const owners = instances.flatMap((name) => implicitInstances(catalog).get(name)?.owners ?? []);

  return [...named, ...waiting, ...instances, ...owners];
}

const triggersInGroup = groupFilter(({ triggers }) => triggers.length > 0);

/** All units whose machine or state may depend on these. */
function tiedTo(view: View, units: Iterable<string>): string[] {
  const { catalog } = view;
  const listed = new Set<readonly string[]>();
  return [...units].flatMap((unit) => {
    const group = catalog.group(unit);
    const members = listed.has(group)
      ? []
      : [...group, ...triggersInGroup(catalog, unit).flatMap((one) => spawnedBy(view, one) ?? [])];

    listed.add(group);
    return [...members, ...closureOf(unit, catalog.requirements), ...closureOf(unit, catalog.wanters)];
  });
}
