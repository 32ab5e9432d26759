// The subcommands of `flotillactl backup`. Most of them send one request, which the leader runs on the service's
// machine, and print its result. A restore takes several steps: see restore.ts and restore-into.ts.

import { type Command, InvalidArgumentError } from "commander";
import { spanIn } from "../../../cli/arguments/span.ts";
import { callMachine } from "../../../cli/machines/names.ts";
import { formatTable } from "../../../cli/output/table.ts";
import { logProgress, print, printJson, printLines, tell } from "../../../cli/output/terminal.ts";
import { openSession, type Session } from "../../../cli/session.ts";
import { selectUnit } from "../../../cli/units/selection.ts";
import { formatSize, parseSpanWithUnit } from "../../../core/unit/values.ts";
import { systemClock } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { BACKUP_S_MAX } from "../options/data.ts";
import type { BackupAnswer, BackupRequest } from "../routes/backup.ts";
import { formatVerified } from "./backup-age.ts";
import { DEFAULT_S, requestBackup } from "./backup-requests.ts";
import { addUpgrade } from "./backup-upgrade.ts";
import { findReplicaSet } from "./replica-set.ts";
import { type RestoreOptions, restoreBackup } from "./restore.ts";
import { restoreInto } from "./restore-into.ts";

interface Options {
  readonly timeout: number;
  readonly snapshot?: string;
  readonly standby?: boolean;
  readonly into?: string;
  readonly json?: boolean;
}

const standbyHelp = "use the standby of a service that also has a repository";

/** The unit that the request names. */
async function select(
  { client }: Session,
  given: string,
  { standby }: Pick<Options, "standby">,
): Promise<string> {
  const set = standby ? undefined : await findReplicaSet(client, given);
  if (set) return set.template;

  const { name, backup } = await selectUnit(client, given);
  if (!standby) return name;
  if (backup?.copiedTo) return backup.by;

  throw new FlotillaError("backup-none", `${name} has no replica on a standby`, {
    hint: "omit --standby, or wait for the first replication",
  });
}

/** Adds a command that runs on the unit's machine; `printResult` prints its result. */
function addOperation(
  backup: Command,
  operation: BackupRequest["do"],
  description: string,
  printResult: (answer: BackupAnswer) => void,
): Command {
  return backup
    .command(operation)
    .argument("<unit>", "the service, or its backup unit")
    .description(description)
    .option("--timeout <seconds>", "timeout for the operation", spanIn("seconds", 1, BACKUP_S_MAX), DEFAULT_S)
    .option("--standby", standbyHelp)
    .option("--json", "print the result as JSON")
    .action(async (given: string, options: Options, self: Command) => {
      const { timeout, snapshot, json } = options;
      const session = await openSession(self);
      const unit = await select(session, given, options);

      const answer = await requestBackup(session.client, {
        unit,
        do: operation,
        limitS: Math.ceil(timeout),
        snapshot,
      });

      if (json) printJson(answer);
      else printResult(answer);
    });
}

function printSnapshots({ snapshots, backup, output }: BackupAnswer): void {
  const rows = snapshots.map(({ id, time, host, bytes }) => [
    id,
    time,
    host,
    bytes === null ? "-" : formatSize(bytes),
  ]);

  printLines(formatTable([["SNAPSHOT", "TIME", "HOST", "SIZE"], ...rows]));
  for (const problem of output.split("\n").filter(Boolean)) tell(`Warning: ${problem}`);

  const foreign = snapshots.filter(({ isForeign }) => isForeign).map(({ id }) => id);
  if (foreign.length > 0) {
    tell(
      `Warning: another cluster also writes to this repository; only --snapshot selects its snapshots: ${foreign.join(" ")}`,
    );
  }

  const { verifiedSnapshot, problem } = backup ?? {};
  const which = verifiedSnapshot ? `, snapshot ${verifiedSnapshot}` : "";
  if (backup) tell(`Last verified: ${formatVerified(backup, systemClock.wall())}${which}`);
  if (problem) tell(`Warning: the last verification failed: ${problem}`);
}

function printVerification({ output, unit, checked = [] }: BackupAnswer): void {
  for (const line of output.split("\n")) if (!/^\s*$|^checked: /.test(line)) print(`  ${line}`);
  const summary = checked.length > 0 ? `; checked: ${checked.join(", ")}` : "";
  print(`The backup of ${unit} passed verification${summary}`);
}

export function define(backup: Command): void {
  backup.addHelpText(
    "after",
    `
A service declares its backups with Data= and DataBackup= in [X-Flotilla]; see
docs/guides/backups.md. These commands run on the machine of the service. To
see when each service was last backed up and verified, run:

  flotillactl list-units --fields unit,backup,verified`,
  );

  addOperation(
    backup,
    "run",
    "back up a service now and wait for the result; a backup in progress finishes first",
    (answer) => print(`${answer.unit} backed up by ${answer.by} on ${callMachine(answer.machine)}`),
  );

  addOperation(backup, "list", "list the snapshots of a service, oldest first", printSnapshots);
  addOperation(
    backup,
    "verify",
    "check the repository, restore a snapshot to a scratch directory, and run the configured check on it",
    printVerification,
  ).option("--snapshot <id>", "snapshot to use (default: the latest)");

  addOperation(
    backup,
    "init",
    "create the repository of an explicit backup unit; this is never automatic, because an unreachable repository looks like a missing one",
    ({ unit }) => print(`Created the backup repository for ${unit}`),
  );

  backup
    .command("restore")
    .argument("<unit>", "the service, or its backup unit")
    .description(
      "stop a service, restore its data from a snapshot, and start it; the previous data is kept in a renamed directory",
    )
    .option(
      "--snapshot <id>",
      "snapshot to use, or set-aside for the older data of a restored disk (default: the latest)",
    )
    .option(
      "--time <time>",
      "target time for PostgreSQL point-in-time recovery, such as '2026-01-31 12:00:00+00', or an age such as 5m",
      parseRestoreTime,
    )
    .option("--into <other>", "restore into this service instead; a unit that is stopped is backed up first")
    .option("--standby", standbyHelp)
    .option("-y, --yes", "do not ask for confirmation")
    .option("--timeout <seconds>", "timeout for each step", spanIn("seconds", 1, BACKUP_S_MAX), DEFAULT_S)
    .option("--json", "print the result as JSON")
    .action(async (given: string, options: RestoreOptions & Options, self: Command) => {
      const session = await openSession(self);
      const unit = await select(session, given, options);
      logProgress();

      if (options.into === undefined) await restoreBackup(session, unit, options);
      else await restoreInto(session, unit, await select(session, options.into, {}), options);
    });

  addUpgrade(backup);
}

/** Reads an age, or a time as PostgreSQL or ISO 8601 writes it, into ISO 8601. The zone is required: client and server may differ in theirs. */
export function parseRestoreTime(text: string): string {
  const ageMs = parseSpanWithUnit(text.replace(/ ago$/, ""));
  if (ageMs !== undefined && ageMs < Date.now()) return new Date(Date.now() - ageMs).toISOString();

  const [, day, minute, second = ":00", hours = "+00", minutes = "00"] =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:\.\d{1,9})?)? ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)$/.exec(
      text,
    ) ?? [];

  const time = `${day}T${minute}${second}${hours}:${minutes}`;

  // Date takes February 30 for a day in March.
  if (day && !Number.isNaN(Date.parse(time)) && new Date(day).toISOString().startsWith(day)) return time;

  throw new InvalidArgumentError(
    "Expected a date and time with a time zone, such as '2026-01-31 12:00:00+00', or an age such as 5m.",
  );
}
