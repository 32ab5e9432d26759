// Clients of fleet's API expect its objects: Unit, UnitState and Machine. This file builds them from the leader's view,
// with their keys in the order in which fleet writes them.

import type { UnitView } from "../../../api/contract/unit.ts";
import { cachedUnitView, type Form, hideValue, writeUnit } from "../../../api/views/unit-cache.ts";
import { isObeying } from "../../../core/cluster/machines.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { parseUnitFile } from "../../../core/unit/file.ts";
import { optionsOf, type UnitOption } from "./options.ts";
import { formerState } from "./transitions.ts";

const fleetForm: Form = (view, leader) => fleetUnitOf(view, leader, (option) => option);

const publicForm: Form = (view, leader) =>
  fleetUnitOf(view, leader, (option) => ({ ...option, value: hideValue(option.name, option.value) }));

/** A unit stays installed while a loaded one requires it, but fleet's client waits until an unloaded unit is inactive. */
const isUnloaded = ({ name, desired, observed }: UnitView, { view }: Leader): boolean =>
  desired === "inactive" &&
  isWanted(view, name) &&
  observed.every(({ active }) => active === "inactive" || active === "failed");

const fleetUnitOf = (view: UnitView, leader: Leader, show: (option: UnitOption) => UnitOption): unknown => {
  const unit = leader.view.catalog.get(view.name);
  return {
    currentState: isUnloaded(view, leader) ? "inactive" : (view.current ?? "inactive"),
    desiredState: view.desired,
    ...(view.machine ? { machineID: view.machine.id } : {}),
    name: view.name,
    options: unit ? optionsOf(parseUnitFile(unit.text, unit.name)).map(show) : [],
  };
};

/**
 * fleet's Unit in a list, as JSON; without secrets for callers without credentials. Undefined: the cluster does not have the
 * unit.
 */
export const listedUnit = (leader: Leader, name: string, isForAnybody: boolean): string | undefined =>
  leader.view.state.units.has(name)
    ? writeUnit(leader, name, isForAnybody ? publicForm : fleetForm)
    : undefined;

/** fleet's Unit for a request of this unit alone. Just after a change, it still has its former state. */
export function fleetUnit(leader: Leader, name: string, isForAnybody: boolean): string | undefined {
  const unit = listedUnit(leader, name, isForAnybody);
  const currentState = formerState(leader, name);
  return unit && currentState ? JSON.stringify({ ...JSON.parse(unit), currentState }) : unit;
}

/** fleet's UnitStates of a unit: one for each reachable machine that has it. */
export function fleetStates(leader: Leader, name: string) {
  const { hash = "", observed = [] } = cachedUnitView(leader, name) ?? {};

  // fleet also forgets the state of a machine that is away.
  return observed
    .filter(({ active }) => active !== "unknown")
    .map(({ machine, load, active, sub }) => ({
      hash,
      machineID: machine.id,
      name,
      systemdActiveState: active,
      systemdLoadState: load,
      systemdSubState: sub,
    }))
    .sort((a, b) => (a.machineID < b.machineID ? -1 : 1));
}

/** fleet's Machines: those that are available. */
export function fleetMachines({ view }: Leader) {
  const available = [...view.state.machines.values()].filter((machine) => isObeying(machine));
  return available.sort((a, b) => (a.id < b.id ? -1 : 1)).map(fleetMachine);
}

const fleetMachine = ({ id, address, metadata }: MachineRecord) => ({ id, metadata, primaryIP: address });
