// A service must never start with an old copy of its data while a newer one exists. This file records on the machine
// which placement last used the data, and adds steps to the backup and restore units that compare that record with the
// cluster's.
//
// Each machine where a service has run may have a copy of its data. A file beside the data directory lists the numbers of the
// placements in which the service ran with them, one per line. The highest number counts, so a late line does no harm.
// restore-guard.sh describes the other lines of that file.

import type { Command } from "../../../core/cluster/command.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { MachineRecord, Placement } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { lastGatePath, ranPath, restoreDirectory } from "../../../core/lease/paths.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { runScript, type Script } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { ObservedUnits } from "../../../core/reconcile/observed-units.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { describeError } from "../../../util/error.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { describeDirectory, directoriesLostInFailover, localStateOf } from "../decisions/data-loss.ts";
import { requiredRestoreUnitOf, specOf } from "../decisions/spec.ts";
import { archivedBy } from "../options/data.ts";
import { type DataOrigin, lastOwnBackup, type NewestData } from "../state/dataset.ts";
import { raisesStamp } from "./supplied-programs.ts";

/** `by` is a backup or restore unit, `placementNumber` the number to record, and `newest` the highest one known. */
export interface DataMark {
  readonly by: string;
  readonly placementNumber: number;
  readonly newest: number | undefined;
  /** Only if this service has recorded that it ran in that placement: see `startSteps`. */
  readonly ifRan?: string;
  /** A marker between `placementNumber` and this limit is reported as `ahead`. */
  readonly aheadMax?: number | undefined;
}

/** `unmarked`: there are no data, or no place for the record. The others are as in `DataOrigin`. */
export type MarkAnswer = "kept" | "restored" | "stale" | "unmarked" | `ahead ${number}`;

export const isAhead = (answer = ""): answer is `ahead ${number}` => /^ahead \d+$/.test(answer);

const withoutComments = (script: string): string => script.replace(/^\s*(#.*\n\s*)*/gm, "").trim();

const markerFunctions = withoutComments(shellScript("features/datasets/scripts/marker.sh"));

/** Sets $d to the directory, $m to its file of placement numbers, and $s to the highest. A mount point can have no such file. */
const readMark = `${markerFunctions}\n${shellScript("features/datasets/scripts/read-stay.sh").trimEnd()}`;

const hasData = `(set -f; IFS=:; for p in \${BACKUP_MOUNTS:-/}; do [ -z "$(ls -A "$d$p" 2>/dev/null)" ] || exit 0; done; exit 1)`;

/**
 * A power cut must not take the record away from data that the cluster counts as the newest. The service may be able to put a
 * link in the record's place.
 */
const recordPlacement = (placementNumber: string) =>
  `printf "ran %s\\n%s\\n" ${placementNumber} ${placementNumber} | dd of="$m" oflag=append,nofollow conv=notrunc status=none; sync -d "$m" "$(dirname "$m")";`;

/** Where a restore unit that failed leaves the reason: a code and a message. */
export const restoreProblemPath = (by: string): string => `${restoreDirectory}/${by}.problem`;

const markScript = shellScript("features/datasets/scripts/mark-data.sh", {
  RAN_PATH: ranPath("$4"),
  LOOK: readMark,
  HAS_DATA: hasData,
  NOTE: recordPlacement('"$2"'),
}).trimEnd();

const LIMIT_MS = 10_000;

/** Records that a service runs with its data in a placement, unless the data are older than the newest known ones. */
export async function markData(connection: Connection, mark: DataMark): Promise<MarkAnswer> {
  const { exitCode, stdout } = await runScript(connection, markCall(mark));
  const output = stdout.trim();
  if (isAhead(output)) return output;

  const answer = (["kept", "restored", "stale"] as const).find((word) => word === output);
  return exitCode === 0 && answer ? answer : "unmarked";
}

export const markCall = ({ by, placementNumber, newest = 0, ifRan = "", aheadMax }: DataMark): Script => ({
  shell: "sh",
  text: markScript,
  name: "flotilla-mark",
  args: [by, String(placementNumber), String(newest), ifRan, String(aheadMax ?? "")],
  limitMs: LIMIT_MS,
});

/** A line of a unit file that runs a script without single quotes. systemd removes backslashes, as in `a\x2db.service`. */
const command = (key: string, script: string): string => {
  const line = script.replaceAll("\\", "\\\\").replaceAll("\n", "\\n");
  return `${key}=/bin/sh -ec '${line.replaceAll("%", "%%").replaceAll("$", "$$$$")}'`;
};

/** The common part of restore-guard.sh and its steps, without comments. Each step begins with the name of its Exec line. */
const [guardStart = "", ...guardSteps] = shellScript("features/datasets/scripts/restore-guard.sh")
  .split("# step: ")
  .map(withoutComments);

/**
 * Lines for the restore unit `by`. They set outdated data aside before it runs, and fail if there are no data afterwards.
 * `newest` is a placement number; `where` names its machine, and is undefined on that machine itself.
 */
export function restoreSteps(by: string, unit: string, newest: number, where: string | undefined): string[] {
  const failure =
    where === undefined
      ? `code=restore-failed message="no snapshot could be restored"`
      : `code=data-elsewhere message="the latest data of ${unit} is on ${where}, and no snapshot could be restored here"`;

  const variables = `newest=${newest} run="${restoreDirectory}/${by}" ${failure}`;
  return guardSteps.map((step) => {
    const [key = "", ...lines] = step.split("\n");
    return command(key, [variables, markerFunctions, guardStart, ...lines].join("\n"));
  });
}

/**
 * Lines for a service with a restore unit. The service records its own start, because no leader may observe it. The generation
 * of its gate is at least its placement number, and lower than every later one. The gate itself may be closed by then.
 */
export const startSteps: readonly string[] = [
  `ExecStartPost=-+/bin/cp ${lastGatePath("%n")} ${ranPath("%n")}`,
];

/** Lines for a backup unit: data older than the newest known ones must not become the latest snapshot. */
export const backupSteps = (newest: number, where: string): string[] => [
  command(
    "ExecStartPre",
    `${readMark} [ "$s" -ge ${newest} ] || { echo "backup-stale: $d is out of date: the latest data is on ${where}" >&2; exit 1; }`,
  ),
];

/** A timer may fire before the leader has chosen a standby. That run is skipped, but a final snapshot must still fail. */
export const skipWithoutStandby = command(
  "ExecCondition",
  `[ "$BACKUP_STOPPED" = yes ] || { echo "no standby has been chosen yet: skipping this run"; exit 1; }`,
);

/** The drop-in for the backup of a stopped service may still be installed when somebody starts the service by hand. */
export const whileStopped = (service: string): string =>
  command("ExecCondition", `systemctl show -P ActiveState -- "${service}" | grep -qxE "inactive|failed"`);

interface DataSteps {
  readonly environment: readonly string[];
  readonly steps: readonly string[];
}

/**
 * What the cluster adds to every backup and restore unit: where the newest data are, and how to treat outdated data. The result
 * changes with each placement of the service, but not with its restarts. The service itself gets `startSteps`.
 */
export function dataSteps({ state, catalog }: View, name: string, on: string): DataSteps {
  const { restores, backup } = catalog.get(name)?.flotilla ?? {};
  const unit = restores ?? archivedBy(name) ?? backup?.of;
  if (unit === undefined) {
    return { environment: [], steps: requiredRestoreUnitOf(catalog, name) === undefined ? [] : startSteps };
  }

  const newest = state.newestData.get(unit);
  const hasStandby = newest?.isMarked && newest.copy !== undefined && newest.copy.machine !== on;
  const skip = backup?.isForMachine && restores === undefined && !hasStandby ? [skipWithoutStandby] : [];
  if (!newest?.isMarked) return { environment: [], steps: skip };

  const { stay: placementNumber, machine, address, copy } = newest;
  const where = `machine ${machine} (${address})`;
  const copied = copyEnvironment(copy, state.machines.get(copy?.machine ?? ""), on);

  // A replica beside the data would be lost with them. An archive unit does not use the standby.
  if (restores === undefined && (copy?.machine === on || archivedBy(name) !== undefined)) {
    return { environment: [], steps: [...skip, ...backupSteps(placementNumber, where)] };
  }

  if (backup?.isFrequent) {
    return { environment: [`BACKUP_NEWEST=${placementNumber}`, ...copied], steps: skip };
  }

  const { savedAt } = lastOwnBackup(state, unit);
  const saved = savedAt && on === machine && raisesStamp(state, unit) ? [`FLOTILLA_SAVED=${savedAt}`] : [];

  return restores === undefined
    ? { environment: copied, steps: [...skip, ...backupSteps(placementNumber, where)] }
    : {
        environment: [`FLOTILLA_NEWEST=${placementNumber}`, ...saved, ...copied],
        steps: restoreSteps(name, unit, placementNumber, on === machine ? undefined : where),
      };
}

/** Tells a unit on the machine `on` how to reach the standby: locally, or over SSH. */
function copyEnvironment(copy: NewestData["copy"], host: MachineRecord | undefined, on: string): string[] {
  if (!copy || !host) return [];

  const { user, address, port, hostKey } = host;
  const remote = [`BACKUP_HOST=-p ${port} ${user}@${address}`, `BACKUP_HOST_KEY=${hostKey}`];
  return [`BACKUP_COPY=${copy.number}`, ...(host.id === on ? [] : remote)];
}

/** Looks for backups that ended while the leader had no connection. Signals report all later ones. */
export async function noteMissedRuns(
  { view, log, observed }: LeaderContext,
  link: MachineLink,
  observedUnits: ObservedUnits,
): Promise<void> {
  const backupUnits = [...observedUnits.units()].filter(
    (unit) => view.catalog.get(unit)?.flotilla.backup !== undefined,
  );

  for (const unit of backupUnits) {
    try {
      const run = await link.lastRun(unit);
      const { state } = observedUnits.of(unit);
      if (!run || state?.active !== "inactive" || state.run) continue;

      observedUnits.noteState({ ...state, run: { ...run, isPast: true } });
      observed([unit]);
    } catch (error) {
      log("info", describeError(error), { unit });
    }
  }
}

/**
 * Call it before a unit leaves its machine. The service may have run there while the leader had no connection, in which case its
 * newest data are there. Only its restore unit knows the directory, and that unit may be the first to leave.
 */
export async function noteLastPlacement(
  { view, propose }: Pick<LeaderContext, "view" | "propose">,
  link: MachineLink,
  observedUnits: ObservedUnits,
  name: string,
): Promise<void> {
  const unit = dataOf(view, name)?.unit ?? name;
  const by = dataOf(view, unit)?.by;
  const placement = view.state.placements.get(unit);
  const known = view.state.newestData.get(unit);

  if (by === undefined || placement?.machine !== link.inventory.machineId) {
    return;
  }

  const placementNumber = placementNumberOf(placement);
  if ((known && known.stay >= placementNumber) || known?.staleStay === placementNumber) return;

  const { active, started = 0 } = observedUnits.of(unit);
  const isSeen = active === "active" && started >= placementNumber;
  const newest = known?.isMarked ? known.stay : undefined;

  // A new number outdates directories that other machines restored from an earlier snapshot and never used.
  const isHome = known?.machine === placement.machine;
  const origin = await link.markData({
    by,
    placementNumber,
    newest,
    ...(isSeen || isHome ? {} : { ifRan: unit }),
  });
  if (origin === "unmarked" || isAhead(origin)) return;

  await propose(newestDataCommand(view, placement, origin, true));
}

/** The command that records which data a service has found in a placement. */
export function newestDataCommand(
  { catalog }: View,
  placement: Placement,
  origin: DataOrigin,
  isMarked: boolean,
): Command {
  const { unit, machine } = placement;
  const command = {
    kind: "newest-data",
    unit,
    machine,
    stay: placementNumberOf(placement),
    origin,
    isMarked,
  } as const;

  const left = directoriesLostInFailover(catalog, unit).map(describeDirectory);
  return left.length > 0 ? { ...command, left } : command;
}

interface DataOwner {
  readonly unit: string;
  /** Its restore or backup unit, which knows the directory; undefined if it has neither. */
  readonly by: string | undefined;
}

/** The service whose data `name` concerns: that unit itself, or the one that it saves or restores. */
export function dataOf({ catalog }: View, name: string): DataOwner | undefined {
  if (archivedBy(name) !== undefined) return undefined;

  const { restores, backup } = catalog.get(name)?.flotilla ?? {};
  const unit = restores ?? backup?.of;

  // Instances of a saved template have the same data, and keep each other up to date.
  if (unit !== undefined) return parseUnitName(unit).isTemplate ? undefined : { unit, by: name };

  const restoreUnit = requiredRestoreUnitOf(catalog, name);
  if (restoreUnit !== undefined) return { unit: name, by: restoreUnit };
  if (catalog.get(name)?.volume?.access === "local") return { unit: name, by: undefined };
  if (catalog.get(name)?.flotilla.primary) return undefined;

  const hasState = directoriesLostInFailover(catalog, name).length + localStateOf(catalog, name).length > 0;
  return hasState ? { unit: name, by: specOf(catalog, name).backupUnit } : undefined;
}
