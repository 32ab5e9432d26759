import type { MachineRecord } from "../../../core/cluster/state.ts";
import { lastGatePath, ranPath, restoreDirectory } from "../../../core/lease/paths.ts";
import { runScript, type Script } from "../../../core/machine/script.ts";
import type { Connection } from "../../../core/machine/ssh/ssh.ts";
import type { View } from "../../../core/schedule/view.ts";
import { shellScript } from "../../../util/shell-script.ts";
import { restorerOf } from "../decisions/backup-roles.ts";
import { archivedBy } from "../options/data.ts";
import type { NewestData } from "../state/newest-data.ts";

// Each machine where a service has run may have a copy of its data. A file beside the data directory lists the numbers of the
// stays in which the service ran with them, one a line. The highest number counts, so a late line does no harm.
// data/restore-guard.sh describes the other lines of that file.

/** For a unit that saves or restores a service: the stay to record, and the newest stay that is known. */
export interface DataMark {
  readonly by: string;
  readonly stay: number;
  readonly newest: number | undefined;
  /** Only if this service has noted that it ran in that stay: see `startSteps`. */
  readonly ifRan?: string;
}

/** `unmarked`: there are no data, or no place for the record. The others are as in `DataOrigin`. */
export type MarkAnswer = "kept" | "restored" | "stale" | "unmarked";

/** $d: the directory; $m: the file with its stays; $s: the last stay. A mount point has no place beside it that would move along. */
const look = shellScript("features/datasets/scripts/read-stay.sh").trimEnd();

const hasData = `(set -f; IFS=:; for p in \${BACKUP_MOUNTS:-/}; do [ -z "$(ls -A "$d$p" 2>/dev/null)" ] || exit 0; done; exit 1)`;
/**
 * A power cut must not take the record away from data that the cluster counts as the newest. The service may be able to put a
 * link in the record's place.
 */
const note = (stay: string) =>
  `printf "ran %s\\n%s\\n" ${stay} ${stay} | dd of="$m" oflag=append,nofollow conv=notrunc status=none; sync -d "$m" "$(dirname "$m")";`;

/** Where a restore unit that failed leaves the reason: a code and a message. */
export const restoreProblemPath = (by: string): string => `${restoreDirectory}/${by}.problem`;

const markScript = shellScript("features/datasets/scripts/mark-data.sh", {
  RAN_PATH: ranPath("$4"),
  LOOK: look,
  HAS_DATA: hasData,
  NOTE: note('"$2"'),
}).trimEnd();

const LIMIT_MS = 10_000;

/** Records that a service runs with its data in a stay, unless the data are older than the newest known ones. */
export async function markData(connection: Connection, mark: DataMark): Promise<MarkAnswer> {
  const { exitCode, stdout } = await runScript(connection, markCall(mark));
  const said = stdout.trim();
  const answer = (["kept", "restored", "stale"] as const).find((word) => word === said);
  return exitCode === 0 && answer ? answer : "unmarked";
}

export const markCall = ({ by, stay, newest = 0, ifRan = "" }: DataMark): Script => ({
  shell: "sh",
  text: markScript,
  name: "flotilla-mark",
  args: [by, String(stay), String(newest), ifRan],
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
  .map((part) => part.replace(/^\s*(#.*\n\s*)*/gm, "").trim());

/**
 * Lines for the service that restores `unit`. Before it runs, they put aside a copy that an earlier stay left; if there are no
 * data afterwards, the restore has failed. `newest` is a stay, `where` its machine, or undefined on that machine itself.
 */
export function restoreSteps(by: string, unit: string, newest: number, where: string | undefined): string[] {
  const failure =
    where === undefined
      ? `code=restore-failed message="no snapshot could be restored"`
      : `code=data-elsewhere message="the latest data of ${unit} is on ${where}, and no snapshot could be restored here"`;
  const variables = `newest=${newest} run="${restoreDirectory}/${by}" ${failure}`;
  return guardSteps.map((step) => {
    const [key = "", ...lines] = step.split("\n");
    return command(key, [variables, guardStart, ...lines].join("\n"));
  });
}

/**
 * Lines for a service with a restore unit: it notes its start, which no leader may live to see. The generation of its gate is
 * not below its stay, and below every later one. The gate itself may be closed by then.
 */
export const startSteps: readonly string[] = [
  `ExecStartPost=-+/bin/cp ${lastGatePath("%n")} ${ranPath("%n")}`,
];

/** Lines for the service that saves a unit: data older than the newest known ones must not become the latest snapshot. */
export const backupSteps = (newest: number, where: string): string[] => [
  command(
    "ExecStartPre",
    `${look} [ "$s" -ge ${newest} ] || { echo "backup-stale: $d is out of date: the latest data is on ${where}" >&2; exit 1; }`,
  ),
];

interface DataSteps {
  readonly environment: readonly string[];
  readonly steps: readonly string[];
}

/**
 * What the cluster adds to a service that restores or saves another one, whatever its template: where the newest data are,
 * and what to do with older ones. It changes with each stay of the unit, not with its starts. What is restored notes its starts.
 */
export function dataSteps({ state, catalog }: View, name: string, on: string): DataSteps {
  const { restores, backup } = catalog.get(name)?.flotilla ?? {};
  const unit = restores ?? archivedBy(name) ?? backup?.of;
  if (unit === undefined)
    return { environment: [], steps: restorerOf(catalog, name) === undefined ? [] : startSteps };
  const newest = state.newestData.get(unit);
  if (!newest?.isMarked) return { environment: [], steps: [] };
  const { stay, machine, address, copy } = newest;
  const where = `machine ${machine} (${address})`;
  const copied = copyEnvironment(copy, state.machines.get(copy?.machine ?? ""), on);
  // A copy beside the data would be lost with them. An archive unit does not use the standby.
  if (restores === undefined && (copy?.machine === on || archivedBy(name) !== undefined))
    return { environment: [], steps: backupSteps(stay, where) };
  return restores === undefined
    ? { environment: copied, steps: backupSteps(stay, where) }
    : {
        environment: [`FLOTILLA_NEWEST=${stay}`, ...copied],
        steps: restoreSteps(name, unit, stay, on === machine ? undefined : where),
      };
}

/** Where the copies of a unit's data are, for what writes and reads them on the machine `on`: there, or reached by ssh. */
function copyEnvironment(copy: NewestData["copy"], host: MachineRecord | undefined, on: string): string[] {
  if (!copy || !host) return [];
  const { user, address, port, hostKey } = host;
  const far = [`BACKUP_HOST=-p ${port} ${user}@${address}`, `BACKUP_HOST_KEY=${hostKey}`];
  return [`BACKUP_COPY=${copy.number}`, ...(host.id === on ? [] : far)];
}
