import type { BindOperation } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { storageAsserts } from "../decisions/storage.ts";
import { volumeOfUnit } from "../options/volume.ts";
import { expectReleased, parseVolumeProblem, problemPath, volumeEnvironment } from "./attachment.ts";
import { askCopies, callDriver } from "./driver.ts";
import { lookAtStorage } from "./storage.ts";

/** Questions to drivers may hang for long, so each kind has a limit of its own. */
const QUESTIONS_AT_ONCE = 2;

const operations = (bind: BindOperation) => ({
  askCopies: bind(askCopies, QUESTIONS_AT_ONCE),
  lookAtStorage: bind(lookAtStorage, QUESTIONS_AT_ONCE),
  callDriver: bind(callDriver, QUESTIONS_AT_ONCE),
});

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, { name }, machine) => ({
    additions: storageAsserts(view, name),
    environment: volumeEnvironment(view, name, machine),
  }),
  beforeRemovalStep: expectReleased,
  failureFile: (_view, unit) => {
    const volume = volumeOfUnit(unit);
    if (volume === undefined) return undefined;
    // Without its volume, other units of the service fail as well.
    return { path: problemPath(volume), rank: -1, parse: (text) => parseVolumeProblem(volume, text) };
  },
};
