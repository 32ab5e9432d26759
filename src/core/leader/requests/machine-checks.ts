import { describeError, FlotillaError } from "../../../util/error.ts";
import { callByAddress } from "../../cluster/machine-names.ts";
import type { MachineRecord } from "../../cluster/state.ts";
import { filesToVerify } from "../../machine/systemd/verify.ts";
import { isRunning } from "../../reconcile/plan.ts";
import { unmatchedMetadata } from "../../schedule/constraint.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { type GivenUnit, isChange, mapInTurns, readGiven } from "./given-unit.ts";

/**
 * Refuses new definitions of running units that the systemd of their machine would not load. A machine that cannot verify
 * them does not block the change: a definition that fails to start is still rolled back.
 * @throws FlotillaError `unit-file-invalid`
 */
export async function refuseUnloadable(
  { view, controllers, log }: Leader,
  given: readonly GivenUnit[],
): Promise<void> {
  const byMachine = new Map<string, Unit[]>();
  await mapInTurns(given, (file) => {
    const { name } = file;
    const machines = view.catalog.globals.has(name) ? [...controllers.keys()] : [view.homeOf(name) ?? ""];
    const machine = machines.find((id) => isRunning({ active: controllers.get(id)?.units?.of(name).active }));
    if (machine === undefined) return;
    const unit = readGiven(view, file);
    if (isChange(view, unit)) byMachine.set(machine, [...(byMachine.get(machine) ?? []), unit]);
  });
  const verify = async ([machine, units]: [string, Unit[]]): Promise<void> => {
    const files = units.flatMap(({ name, text, attachments }) => filesToVerify(name, text, attachments));
    const complaints = await controllers
      .get(machine)
      ?.link?.verifyUnits(files)
      .catch((error) => {
        log("warning", `new unit definitions were not verified: ${describeError(error)}`, { machine });
        return [];
      });
    const unit = units.find(({ name }) => complaints?.some((one) => one.isFatal && one.name === name))?.name;
    if (!complaints || unit === undefined) return;
    const lines = complaints
      .filter(({ name }) => name === unit || name.startsWith(`${unit}.d/`))
      .map(({ name, line, message, isFatal }) => `\n  ${isFatal ? "" : `${name}:${line}: `}${message}`);
    const address = view.state.machines.get(machine)?.address ?? machine;
    throw new FlotillaError(
      "unit-file-invalid",
      `systemd on ${address} rejects the new definition; nothing was changed${lines.join("")}`,
      {
        at: unit,
        hint: "correct the file; systemd-analyze verify checks it locally",
      },
    );
  };
  await Promise.all([...byMachine].map(verify));
}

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
