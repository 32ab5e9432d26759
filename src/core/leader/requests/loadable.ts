import { describeError, FlotillaError } from "../../../util/error.ts";
import { filesToVerify } from "../../machine/systemd/verify.ts";
import { isRunning } from "../../reconcile/plan.ts";
import type { Unit } from "../../unit/unit.ts";
import type { Leader } from "../leader.ts";
import { type GivenUnit, isChange, readGiven } from "./given-unit.ts";
import { mapInTurns } from "./turns.ts";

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
