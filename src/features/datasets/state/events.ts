// The events about data and backups. An event is stored as a kind with fields, and this file has the sentence for each
// kind, which is made when someone reads the event.

import type {
  EventFields,
  OfUnit,
  UnitOnMachine,
  WithReason,
  Wording,
} from "../../../core/cluster/events.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import type { Changes, DataLocation } from "./dataset.ts";

declare module "../../../core/cluster/events.ts" {
  interface EventFields extends DatasetEvents {}
}

/** The kinds are stored and sent as they are: `copy` means the standby, and `proven` means verified. */
interface DatasetEvents {
  "backup-good": UnitOnMachine & { by: string };
  "backup-failed": OfUnit & { by: string; standby: string | null };
  "backup-late": OfUnit & { maxAgeMs: number };
  "backup-unproven": UnitOnMachine & WithReason;
  "backup-proven": UnitOnMachine;
  /** `missingMs` is null if the loss is unknown. Stored events may lack `isEstimate`. */
  "data-restored": UnitOnMachine & {
    missingMs: number | null;
    latest: DataLocation | null;
    isEstimate?: true;
  };
  /** `lostAt` is the time of the event `data-restored`. A partial comparison repeats its `missingMs`. */
  "writes-compared": UnitOnMachine & Changes & { lostAt: number; missingMs?: number | null };
  "data-stale": UnitOnMachine & { latest: DataLocation };
  "data-left": UnitOnMachine & { latest: DataLocation; directories: readonly string[] | null };
  "data-outdated": UnitOnMachine & { path: string };
  "copy-outdated": UnitOnMachine & { endsAt: number };
  "data-waiting": UnitOnMachine & WithReason;
  "data-loss-accepted": OfUnit & { latest: DataLocation };
  "data-forgotten": (OfUnit & { latest: DataLocation }) | { template: string };
  "data-rewound":
    | (UnitOnMachine & { snapshot: string; directory: string | null })
    | (OfUnit & { template: string });
  /** `failed` is the previous standby, if it is replaced because replication fails or its pool is short of space. */
  "copy-place": UnitOnMachine & { failed: string | null; isForSpace?: true };
  "copy-away": UnitOnMachine;
  "copy-damaged": UnitOnMachine & WithReason;
  "restore-point-deleted": UnitOnMachine & { snapshot: string; time: string };
  "history-shortened": UnitOnMachine;
}

export const datasetWording: Wording<keyof DatasetEvents> = {
  "backup-good": ({ unit, by }) => `backup of ${unit} by ${by} succeeded again`,
  "backup-failed": (event) => `${nameBackup(event)} failed; see flotillactl journal ${event.by}`,
  "backup-late": ({ unit, maxAgeMs }) =>
    `backup of ${unit} is overdue: no successful backup in the last ${formatTimeSpan(maxAgeMs)}`,
  "backup-unproven": ({ unit, reason }) => `verification of the backup of ${unit} failed: ${reason}`,
  "backup-proven": ({ unit }) => `verification of the backup of ${unit} succeeded again`,
  "data-restored": (event) =>
    `${started(event)} from its latest snapshot${event.missingMs === 0 ? ", with no data loss" : describeLoss(event)}`,
  "writes-compared": describeCompared,
  "data-stale": (event) => `${started(event)} with old data: its latest data is on ${nameHost(event)}`,
  "data-left": (event) =>
    event.directories === null
      ? `${started(event)} without its data: its latest data is on ${nameHost(event)}`
      : `${started(event)} without its data in ${event.directories.join(", ")}: that data was left behind on ${nameHost(event)}`,
  "data-outdated": ({ unit, machine, path }) =>
    `machine ${machine} has gone back in time, so ${unit} continues from its latest snapshot; the older data are in ${path}, and flotillactl cluster status shows how to use them instead`,
  "copy-outdated": ({ unit, machine, endsAt }) =>
    `the replica of ${unit} on machine ${machine} has gone back in time, and lacks the writes since ${describeTime(endsAt)} until the next replication`,
  "data-waiting": ({ reason }) => reason,
  "data-loss-accepted": ({ unit, latest }) =>
    `data loss accepted: ${unit} may start without its latest data, which is ${describeLocation(latest)}`,
  "data-forgotten": (event) =>
    "template" in event
      ? `the replica set ${event.template} was forgotten; its files stay on the machines`
      : `dataset of ${event.unit} forgotten; its latest data was ${describeLocation(event.latest)}`,
  "data-rewound": (event) =>
    "template" in event
      ? `${event.template} was restored from a backup, which lacks later writes; ${keptAside}`
      : `${event.unit} was restored from snapshot ${event.snapshot} on request, without later writes; ${locateRewound(event)}`,
  "copy-place": ({ unit, machine, failed, isForSpace }) =>
    `${unit} now replicates to machine ${machine}${isForSpace ? `: the pool of machine ${failed} is short of space` : describeFailedStandby(failed)}`,
  "copy-away": ({ unit, machine }) =>
    `replication of ${unit} is interrupted: its standby, machine ${machine}, is lost`,
  "copy-damaged": ({ unit, machine, reason }) =>
    `the replica of ${unit} on machine ${machine} is damaged, and does not count until it is rebuilt: ${reason}`,
  "restore-point-deleted": ({ unit, machine, snapshot, time }) =>
    `the data of ${unit} can no longer be rolled back to the release of ${time}: the last copy of snapshot ${snapshot} was deleted on machine ${machine}`,
  "history-shortened": ({ unit, machine }) =>
    `the pool of machine ${machine} was short of space, and has deleted older snapshots of ${unit}; see flotillactl backup list ${unit}`,
};

function describeCompared(event: EventFields["writes-compared"]): string {
  const { unit, machine, lostAt, files, lastWriteAt, isPartial, missingMs } = event;
  const failover = `in the failover on ${describeTime(lostAt)}`;
  const equal = `its data on machine ${machine} are equal to the restored snapshot`;
  const unsynced = describeUnsynced(missingMs ?? null);

  if (files === 0) {
    return isPartial
      ? `${unit} may have lost unsynced writes ${failover}: ${equal}, but ${unsynced}`
      : `${unit} lost no synced writes ${failover}: ${equal}`;
  }

  const loss = `${unit} ${describeChanges(files, isPartial)} ${failover}`;
  const write = `write on machine ${machine} was on ${describeTime(lastWriteAt)}`;
  return isPartial ? `${loss}; the last surviving ${write}, but ${unsynced}` : `${loss}; the last ${write}`;
}

export function describeUnsynced(missingMs: number | null): string {
  const period = missingMs === null ? "" : ` of up to ${Math.ceil(missingMs / 1000)} s`;
  return `that machine has no record of a clean shutdown, so unsynced writes${period} may be missing there too`;
}

export const describeChanges = (files: number, isPartial = false): string =>
  `lost changes to ${isPartial ? "at least " : ""}${files} ${files === 1 ? "file" : "files"}`;

export const describeTime = (time: number | string): string =>
  `${new Date(time).toISOString().slice(0, 19).replace("T", " at ")} UTC`;

export const keptAside = "the other instances keep their previous data with the suffix .before-TIMESTAMP";

export const nameBackup = ({ unit, standby }: EventFields["backup-failed"]): string =>
  standby === null ? `the backup of ${unit}` : `replication of ${unit} to machine ${standby}`;

export const nameHost = ({ latest }: EventFields["data-stale"]): string =>
  `machine ${latest.machine} (${latest.address})`;

const started = ({ unit, machine }: { unit: string; machine: string }): string =>
  `${unit} started on machine ${machine}`;

export function describeLoss({
  machine,
  missingMs,
  latest,
  isEstimate,
}: EventFields["data-restored"]): string {
  const lacks = `, which ${isEstimate ? "may lack" : "lacks"} ${describeWrites(missingMs ?? Number.POSITIVE_INFINITY)}`;
  if (latest === null) return missingMs === null ? "" : lacks;
  if (latest.machine === machine) return `${lacks}; its directory was missing or outdated`;

  return `${lacks}; ${isEstimate ? "any" : "the"} missing writes are ${describeLocation(latest)}`;
}

export const locateRewound = ({
  directory,
  machine,
}: {
  directory: string | null;
  machine: string;
}): string =>
  `the missing writes are in the latest ${directory ?? "DIRECTORY"}.before-* on machine ${machine}`;

export const describeFailedStandby = (failed: string | null): string =>
  failed === null ? "" : `: replication to machine ${failed} keeps failing`;

export function describeWrites(ms: number): string {
  return Number.isFinite(ms)
    ? `the last ${(ms / 1000).toFixed(1)} s of writes`
    : "an unknown amount of writes";
}

export const describeLocation = ({ paths, machine, address }: DataLocation): string =>
  `${paths ? `in ${paths.directory} ` : ""}on machine ${machine} (${address})`;
