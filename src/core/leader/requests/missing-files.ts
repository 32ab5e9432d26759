// The leader reads a machine's files only when it connects, so it does not notice if somebody deletes one. A request to
// start a unit therefore looks first.

import { describeError } from "../../../util/error.ts";
import { dropInPath, pathsIn } from "../../lease/drop-in.ts";
import { unitFilePath } from "../../lease/paths.ts";
import { withDeadline } from "../../machine/ssh/lifetime.ts";
import { closureOf } from "../../schedule/catalog.ts";
import { pulledInBy } from "../../schedule/pulled-in.ts";
import type { Leader } from "../leader.ts";
import type { MachineController } from "../machines/controller.ts";

/** A slow machine must not hold up the request. */
const READ_MS_MAX = 3_000;

/** Has the files of an installed unit written again, and a start that has failed for lack of them repeated. */
export function reinstall({ units, hurry, settle }: MachineController, unit: string): void {
  if (!units?.has(unit)) return;

  units.note(unit, { dropIn: `${units.of(unit).dropIn ?? ""}# changed on the machine\n` });
  hurry(unit);
  settle(unit);
}

/** Reinstalls these units, and those that they pull in, wherever one of their files is missing. */
export async function restoreMissingFiles(leader: Leader, names: readonly string[]): Promise<void> {
  const { view, controllers, clock, log } = leader;
  const next = (unit: string): string[] => [
    ...pulledInBy(view.catalog, unit),
    ...view.catalog.requirements(unit),
  ];
  const all = [...new Set(names.flatMap((name) => closureOf(name, next)))];

  const restoreOn = async (controller: MachineController): Promise<void> => {
    const { link, units, machine } = controller;
    const installed = all
      .filter((unit) => units?.of(unit).text !== undefined)
      .map((unit) => ({
        unit,
        paths: [unitFilePath(unit), dropInPath(unit), ...pathsIn(units?.of(unit).dropIn)],
      }));
    if (!link || installed.length === 0) return;

    const reading = link.readFiles(installed.flatMap(({ paths }) => paths)).then((found) => {
      for (const { unit, paths } of installed) {
        if (!paths.every((path) => found.has(path))) reinstall(controller, unit);
      }
    });

    await withDeadline(reading, { clock, limitMs: READ_MS_MAX, what: "read unit files", at: machine }).catch(
      (error) => log("info", describeError(error), { machine }),
    );
  };

  await Promise.all([...controllers.values()].map(restoreOn));
}
