import { describeError, FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/naming.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import { unmatchedMetadata } from "../../schedule/constraint.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";

/**
 * Refuses new units whose names are in use by packages on a machine that could run them. The cluster would mistake the package's
 * process for the unit's, and stop it on `destroy`.
 * @throws FlotillaError `unit-name-reserved`
 */
export async function refusePackagedNames(
  { view, controllers, log }: Leader,
  units: readonly Unit[],
): Promise<void> {
  const added = units.filter(({ name, isTemplate }) => !isTemplate && !view.state.units.has(name));
  const findOn = async (machine: MachineRecord): Promise<string[]> => {
    const names = added
      .filter(({ fleet }) => (fleet.machineId ?? machine.id) === machine.id)
      .filter(({ fleet }) => unmatchedMetadata(fleet.metadata, machine.metadata) === undefined)
      .map(({ name }) => name);
    const link = controllers.get(machine.id)?.link;
    if (!link || names.length === 0) return [];
    return link.findPackagedUnits(names).catch((error) => {
      log("warning", `new unit names were not checked: ${describeError(error)}`, { machine: machine.id });
      return [];
    });
  };
  if (added.length === 0) return;
  const machines = [...view.state.machines.values()];
  const found = await Promise.all(machines.map(findOn));
  const [name] = found.flat();
  if (name === undefined) return;
  const where = machines.filter((_, index) => found[index]?.includes(name)).map(callByAddress);
  throw new FlotillaError(
    "unit-name-reserved",
    `a package provides ${name}, and it runs on ${where.join(", ")}`,
    { at: name, hint: `choose another name, or run systemctl disable --now ${name} there` },
  );
}
