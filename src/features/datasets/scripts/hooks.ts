// Registers what datasets do on a machine: the operations that the leader can call there, and the additions to the
// files, starts and stops of units. The other files of this directory implement them.

import pLimit from "p-limit";
import type { BindOperation, SharedLimits } from "../../../core/machine/link.ts";
import type { ScriptHooks } from "../../../core/reconcile/hooks.ts";
import { finalBackupBy, finalBackupUnitsOf, isBackupLeaving } from "../decisions/final-backup.ts";
import { withReplicationKey } from "../decisions/replication.ts";
import { requestedStoppedBackup, serviceOfBackup, stoppedBackupIn } from "../decisions/stopped-backup.ts";
import { archivedBy, isDerived } from "../options/data.ts";
import { pinsOf } from "../state/pins.ts";
import {
  dataSteps,
  markData,
  noteLastPlacement,
  noteMissedRuns,
  restoreProblemPath,
  whileStopped,
} from "./data-marks.ts";
import { findFrozenDirectories, watchDisks } from "./frozen-disks.ts";
import { unmountLeftovers } from "./leftover-mounts.ts";
import { measureData } from "./measure.ts";
import { hasReplica, measurePool, trimSnapshots } from "./pool-usage.ts";
import { checkReplica, findReplicaEnd, flushReplica } from "./replica-check.ts";
import {
  authorizeReplication,
  deleteData,
  deleteSuperseded,
  findOlderData,
  findRestoredSnapshot,
  inspectPool,
  listData,
  locateData,
  setReplicaAside,
  unmountData,
  watchPool,
} from "./storage.ts";
import { withSuppliedPrograms } from "./supplied-programs.ts";

const operations = (bind: BindOperation, { checks, keyEdits }: SharedLimits) => {
  const deletions = pLimit(1);
  return {
    markData: bind(markData, checks),
    measureData: bind(measureData, 1),
    listData: bind(listData, 1),
    locateData: bind(locateData, 1),
    findOlderData: bind(findOlderData, checks),
    findReplicaEnd: bind(findReplicaEnd, checks),
    findRestoredSnapshot: bind(findRestoredSnapshot, checks),
    deleteData: bind(deleteData, deletions),
    deleteSuperseded: bind(deleteSuperseded, deletions),
    checkReplica: bind(checkReplica, 1),
    flushReplica: bind(flushReplica, 1),
    setReplicaAside: bind(setReplicaAside, deletions),
    unmountData: bind(unmountData, 1),
    findFrozenDirectories: bind(findFrozenDirectories),
    inspectPool: bind(inspectPool),
    measurePool: bind(measurePool, 1),
    hasReplica: bind(hasReplica, 1),
    trimSnapshots: bind(trimSnapshots, deletions),
    authorizeReplication: bind(authorizeReplication, keyEdits),
  };
};

declare module "../../../core/machine/link.ts" {
  interface MachineOperations extends ReturnType<typeof operations> {}
}

/** For progress.sh. The usual variable is removed, because a database or Podman in a hook would use it too. */
const progressLines: readonly string[] = [
  "NotifyAccess=all",
  "UnsetEnvironment=NOTIFY_SOCKET",
  "Environment=BACKUP_NOTIFY=%t/systemd/notify",
];

export const hooks: ScriptHooks = {
  operations,
  extendUnit: (view, given, machine) => {
    const { backup, restores } = view.catalog.get(given.name)?.flotilla ?? {};
    const supplied = backup || restores ? withSuppliedPrograms(given) : { record: given, steps: [] };
    const record = withReplicationKey(view, supplied.record);
    const { environment, steps } = dataSteps(view, given.name, machine);

    const pinned = backup
      ? pinsOf(view.state, archivedBy(given.name) ?? backup.of).filter(({ by }) => by === given.name)
      : [];

    const isFinal = finalBackupBy(view, given.name, machine)?.isDue === true;
    const through = backup && requestedStoppedBackup(view, given.name);
    const isWatched = (backup || restores) && isDerived(given.name);
    const rate = isWatched && backup && view.state.transferRate;

    return {
      record,
      steps: [
        ...supplied.steps,
        ...steps,
        ...(isWatched ? progressLines : []),
        ...(through === undefined ? [] : [whileStopped(serviceOfBackup(view, given.name))]),
      ],
      environment: [
        ...environment,
        ...(backup || restores ? [`BACKUP_CLUSTER=${view.state.cluster.slice(0, 8)}`] : []),
        ...(record === supplied.record ? [] : ["BACKUP_RESTRICTED=yes"]),
        ...(pinned.length > 0 ? [`BACKUP_PINNED=${pinned.map(({ id }) => id).join(":")}`] : []),
        ...(rate ? [`BACKUP_RATE=${rate}`] : []),
        ...(isFinal || through !== undefined ? ["BACKUP_STOPPED=yes"] : []),
        ...(through === undefined ? [] : [`BACKUP_THROUGH=${through}`]),
      ],
    };
  },
  // A derived timer does not start without its backup unit, and a service not during a backup that takes it for stopped.
  prerequisites: (view, required) => [
    ...required.filter(isDerived).flatMap((part) => [...view.catalog.triggered(part)]),
    ...[...(view.stoppedBackups?.keys() ?? [])].filter((by) =>
      required.some((one) => view.catalog.get(one)?.flotilla.restores === serviceOfBackup(view, by)),
    ),
  ],
  neededFor: ({ stoppedBackups }, unit) =>
    stoppedBackups?.has(unit) ? "the backup of a stopped service" : undefined,
  // Such a run does not pause the service, so it must end before the service starts again.
  beforePush: async (_link, { before, after }, stop) => {
    if (stoppedBackupIn(before) !== undefined && stoppedBackupIn(before) !== stoppedBackupIn(after))
      await stop();
  },
  // A restore unit that stayed active would not run at the next start, and a primary is chosen by the leader.
  isSupervised: ({ flotilla }) => Boolean(flotilla.restores ?? flotilla.backup ?? flotilla.primary),
  servedUnit: ({ catalog }, unit) => catalog.get(unit)?.flotilla.backup?.of,
  finalRuns: { pending: finalBackupBy, after: finalBackupUnitsOf, keepsFiles: isBackupLeaving },
  beforeRemovalStep: async (machine, unit) => {
    await noteLastPlacement(machine.context, machine.link, machine.observedUnits, unit);
    await unmountLeftovers(machine, unit);
  },
  failureFile: ({ catalog }, unit) =>
    catalog.get(unit)?.flotilla.restores === undefined ? undefined : { path: restoreProblemPath(unit) },
  onReady: ({ context, link, observedUnits }, controller) => {
    void noteMissedRuns(context, link, observedUnits);
    watchDisks(context, link, controller);
    watchPool(context, link, controller);
  },
};
