// Registers what volumes need on the machines: the calls of their drivers (scripts/drivers.ts), the additions to the
// units that attach them (scripts/attach-unit.ts), and the inspection of shared directories
// (scripts/shared-directories.ts).

import type { BindOperation } from "../../core/machine/link.ts";
import type { ScriptHooks } from "../../core/reconcile/hooks.ts";
import { storageAsserts } from "./decisions.ts";
import { volumeOfUnit } from "./options.ts";
import {
  expectReleased,
  parseVolumeProblem,
  problemPath,
  volumeEnvironment,
  withCurrentDriver,
} from "./scripts/attach-unit.ts";
import { askCopies, callDriver } from "./scripts/drivers.ts";
import { inspectStorage } from "./scripts/shared-directories.ts";

/** Questions to drivers may hang for long, so each kind has a limit of its own. */
const QUESTIONS_AT_ONCE = 2;

const operations = (bind: BindOperation) => ({
  askCopies: bind(askCopies, QUESTIONS_AT_ONCE),
  inspectStorage: bind(inspectStorage, QUESTIONS_AT_ONCE),
  callDriver: bind(callDriver, QUESTIONS_AT_ONCE),
});

declare module "../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, record, machine) => ({
    record: withCurrentDriver(record),
    additions: storageAsserts(view, record.name),
    environment: volumeEnvironment(view, record.name, machine),
  }),
  beforeRemovalStep: expectReleased,
  failureFile: (_view, unit) => {
    const volume = volumeOfUnit(unit);
    if (volume === undefined) return undefined;

    // Without its volume, other units of the service fail as well.
    return { path: problemPath(volume), rank: -1, parse: (text) => parseVolumeProblem(volume, text) };
  },
};
