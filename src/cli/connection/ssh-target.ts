import type { MachineRef } from "../../api/contract/common.ts";
import type { MachineView } from "../../api/contract/machine.ts";
import type { UnitView } from "../../api/contract/unit.ts";
import { FlotillaError } from "../../util/error.ts";
import { parseUnitArgument } from "../arguments/unit-args.ts";
import { usageError } from "../exit.ts";
import { machinesCalled } from "../machines/find-machine.ts";
import { callMachine } from "../output/machine-name.ts";

/** The target of `ssh`, as the user gave it. */
export interface Wish {
  readonly machine?: string;
  readonly unit?: string;
  /** A machine or a unit. */
  readonly either: string | undefined;
}

/**
 * Finds the machine for a target.
 * @throws FlotillaError `usage`, `machine-not-found`, `unit-not-found`, `unit-not-loaded`, `ssh-ambiguous`
 */
export function chooseTarget(
  { machine, unit, either }: Wish,
  machines: readonly MachineView[],
  units: readonly UnitView[],
): MachineView {
  if ([machine, unit].filter((given) => given !== undefined).length > 1)
    throw usageError("--machine cannot be used with --unit", "specify only one of the options");
  if (machine !== undefined) return only(machine, machinesCalled(machines, machine));
  if (unit !== undefined) return homeOf(named(unit, units) ?? notFound(unit), machines);
  if (either === undefined)
    throw usageError("one machine or unit must be given", "flotillactl ssh MACHINE|UNIT [COMMAND...]");
  const byMachine = machinesCalled(machines, either);
  const byUnit = named(either, units);
  if (byUnit && byMachine.length > 0)
    throw new FlotillaError("ssh-ambiguous", `${either} matches both a machine and a unit`, {
      hint: "use --machine or --unit to select one",
    });
  if (byUnit) return homeOf(byUnit, machines);
  if (byMachine.length > 0) return only(either, byMachine);
  throw new FlotillaError("machine-not-found", `could not find matching unit or machine: ${either}`, {
    hint: "run flotillactl list-machines or flotillactl list-unit-files to see the valid names",
  });
}

const named = (given: string, units: readonly UnitView[]) =>
  units.find(({ name, isDestroyed }) => !isDestroyed && name === parseUnitArgument(given).name);

function notFound(unit: string): never {
  throw new FlotillaError("unit-not-found", `unit does not exist: ${unit}`, {
    hint: "run flotillactl list-unit-files to see all units",
  });
}

function only(given: string, found: readonly MachineView[]): MachineView {
  const [machine, ...others] = found;
  if (machine === undefined)
    throw new FlotillaError("machine-not-found", `machine does not exist: ${given}`, {
      hint: "specify a machine name, address, ID or ID prefix; flotillactl list-machines lists the machines",
    });
  if (others.length === 0) return machine;
  throw ambiguous(`${given} matches more than one machine:`, found);
}

function homeOf(unit: UnitView, machines: readonly MachineView[]): MachineView {
  const refs = unit.isGlobal ? unit.observed.map((on) => on.machine) : [unit.machine ?? []].flat();
  const found = machines.filter(({ id }) => refs.some((ref) => ref.id === id));
  const [machine, ...others] = found;
  if (machine === undefined)
    throw new FlotillaError("unit-not-loaded", `unit ${unit.name} is not scheduled on any machine`, {
      hint: `run flotillactl why ${unit.name} for details`,
    });
  if (others.length === 0) return machine;
  throw ambiguous(`${unit.name} runs on more than one machine:`, found);
}

const ambiguous = (what: string, machines: readonly MachineRef[]) =>
  new FlotillaError("ssh-ambiguous", `${what} ${machines.map(callMachine).join(", ")}`, {
    hint: "specify one machine by its name, address or ID",
  });
