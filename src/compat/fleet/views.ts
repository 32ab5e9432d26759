// Clients of fleet's API expect its objects: Unit, UnitState and Machine. This file builds them from the leader's view,
// with their keys in the order in which fleet writes them.

import type { UnitView } from "../../api/contract/unit.ts";
import { cachedUnitView, type Form, hideValue, writeUnit } from "../../api/views/unit-cache.ts";
import { isObeying } from "../../core/cluster/machines.ts";
import type { MachineRecord } from "../../core/cluster/state.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { parseUnitFile } from "../../core/unit/file.ts";
import { optionsOf, type UnitOption } from "./options.ts";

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

/** fleet's Unit for a request of this unit alone. Just after a request to stop it, it is still reported as launched. */
export function fleetUnit(leader: Leader, name: string, isForAnybody: boolean): string | undefined {
  const unit = listedUnit(leader, name, isForAnybody);
  if (unit === undefined || !reportAsLaunched(leader, name)) return unit;
  return JSON.stringify({ ...JSON.parse(unit), currentState: "launched" });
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

/**
 * How long a unit is still reported as launched after a request to stop it, in milliseconds. This lasts REPORTED_MS; if no
 * client has asked for the unit by then, it lasts until the first one asks, at most UNASKED_MS. fleet's agents took a
 * moment to stop a unit, and its client relies on that: for a restart it requests a stop, polls until the unit is launched,
 * and requests a start. If it polled too late, it would wait forever.
 */
const REPORTED_MS = 600;
const UNASKED_MS = 3_000;

interface Stop {
  readonly atMs: number;
  wasReported: boolean;
}

const stops = new WeakMap<Leader, Map<string, Stop>>();

const isOver = ({ atMs, wasReported }: Stop): boolean =>
  performance.now() - atMs > (wasReported ? REPORTED_MS : UNASKED_MS);

export function noteStop(leader: Leader, unit: string): void {
  const known = stops.get(leader) ?? new Map<string, Stop>();
  for (const [name, stop] of known) if (isOver(stop)) known.delete(name);
  stops.set(leader, known.set(unit, { atMs: performance.now(), wasReported: false }));
}

/** Whether to report the unit as launched to the client that asks for it now. */
function reportAsLaunched(leader: Leader, unit: string): boolean {
  const stop = stops.get(leader)?.get(unit);
  if (!stop || isOver(stop)) return false;

  stop.wasReported = true;
  return true;
}

/** The unit has a new desired state, so its last stop no longer matters. */
export const forgetStop = (leader: Leader, unit: string): void => void stops.get(leader)?.delete(unit);
