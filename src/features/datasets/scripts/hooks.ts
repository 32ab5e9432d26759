import type { BindOperation, SharedLimits } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { limitConcurrency } from "../../../util/concurrency.ts";
import { finalBackupBy, finalBackupUnitsOf, isBackupLeaving } from "../decisions/final-backup.ts";
import { withReplicationKey } from "../decisions/replication.ts";
import { isDerived } from "../options/data.ts";
import { dataSteps, markData, noteLastPlacement, noteMissedRuns, restoreProblemPath } from "./data-marks.ts";
import {
  authorizeReplication,
  deleteData,
  deleteSuperseded,
  inspectPool,
  listData,
  watchPool,
} from "./storage.ts";

const operations = (bind: BindOperation, { checks, keyEdits }: SharedLimits) => {
  const deletions = limitConcurrency(1);
  return {
    markData: bind(markData, checks),
    listData: bind(listData, 1),
    deleteData: bind(deleteData, deletions),
    deleteSuperseded: bind(deleteSuperseded, deletions),
    inspectPool: bind(inspectPool),
    authorizeReplication: bind(authorizeReplication, keyEdits),
  };
};

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, given, machine) => {
    const record = withReplicationKey(view, given);
    const { environment, steps } = dataSteps(view, given.name, machine);
    const isFinal = finalBackupBy(view, given.name, machine)?.isDue === true;
    return {
      record,
      steps,
      environment: [
        ...environment,
        ...(record === given ? [] : ["BACKUP_RESTRICTED=yes"]),
        ...(isFinal ? ["BACKUP_STOPPED=yes"] : []),
      ],
    };
  },
  // A derived timer does not start without its backup unit.
  prerequisites: ({ catalog }, required) =>
    required.filter(isDerived).flatMap((part) => [...catalog.triggered(part)]),
  servedUnit: ({ catalog }, unit) => catalog.get(unit)?.flotilla.backup?.of,
  finalRuns: { pending: finalBackupBy, after: finalBackupUnitsOf, keepsFiles: isBackupLeaving },
  beforeRemovalStep: ({ context, link, observedUnits }, unit) =>
    noteLastPlacement(context, link, observedUnits, unit),
  failureFile: ({ catalog }, unit) =>
    catalog.get(unit)?.flotilla.restores === undefined ? undefined : { path: restoreProblemPath(unit) },
  onReady: ({ context, link, observedUnits }, controller) => {
    void noteMissedRuns(context, link, observedUnits);
    watchPool(context, link, controller);
  },
};
