import type { UnitView } from "../../api/contract/unit.ts";
import { type Form, hideValue, seeUnit, writeUnit } from "../../api/views/unit-cache.ts";
import { isObeying } from "../../core/cluster/machines.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { parseUnitFile } from "../../core/unit/file.ts";
import { optionsOf, type UnitOption } from "./options.ts";
import { reportAsLaunched } from "./recent-stops.ts";

// fleet's objects, with their keys in the order in which fleet writes them.

const fleetForm: Form = (view, leader) => fleetUnitOf(view, leader, (option) => option);
const publicForm: Form = (view, leader) =>
  fleetUnitOf(view, leader, (option) => ({ ...option, value: hideValue(option.name, option.value) }));

const fleetUnitOf = (view: UnitView, leader: Leader, show: (option: UnitOption) => UnitOption): unknown => {
  const unit = leader.view.catalog.get(view.name);
  return {
    currentState: view.current ?? "inactive",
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

/** fleet's Unit for a request of this unit alone: just after an order to stop, it is still reported as launched. */
export function fleetUnit(leader: Leader, name: string, isForAnybody: boolean): string | undefined {
  const unit = listedUnit(leader, name, isForAnybody);
  if (unit === undefined || !reportAsLaunched(leader, name)) return unit;
  return JSON.stringify({ ...JSON.parse(unit), currentState: "launched" });
}

/** fleet's UnitStates of a unit: one for each reachable machine that has it. */
export function fleetStates(leader: Leader, name: string) {
  const { hash = "", observed = [] } = seeUnit(leader, name) ?? {};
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
  const there = [...view.state.machines.values()].filter((machine) => isObeying(machine));
  return there.sort((a, b) => (a.id < b.id ? -1 : 1)).map(fleetMachine);
}

const fleetMachine = ({ id, address, metadata }: MachineRecord) => ({ id, metadata, primaryIP: address });
