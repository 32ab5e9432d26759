import type { Command } from "commander";
import type { BackupAnswer, BackupRequest } from "../../api/contract/backup.ts";
import { systemClock } from "../../clock.ts";
import { FlotillaError } from "../../error.ts";
import { formatSize } from "../../unit/size.ts";
import { atLeast } from "../arguments/change-options.ts";
import { parseRestoreTime } from "../arguments/restore-time.ts";
import { formatVerified } from "../data/backup-age.ts";
import { type RestoreOptions, restoreBackup } from "../data/backup-restore.ts";
import type { UpgradeOptions } from "../data/backup-upgrade.ts";
import { callMachine } from "../output/machine-name.ts";
import { formatTable } from "../output/table.ts";
import { print, tell } from "../output/terminal.ts";
import { openSession, type Session } from "../session.ts";
import { selectUnit } from "../units/selection.ts";

interface Options {
  readonly timeout: number;
  readonly snapshot?: string;
  readonly standby?: boolean;
  readonly json?: boolean;
}

const standbyHelp = "use the standby of a service that also has a repository";

/** The unit that the request names. */
async function select({ client }: Session, given: string, { standby }: Options): Promise<string> {
  const { name, backup } = await selectUnit(client, given);
  if (!standby) return name;
  if (backup?.copiedTo) return backup.by;
  throw new FlotillaError("backup-none", `${name} has no replica on a standby`, {
    hint: "omit --standby, or wait for the first replication",
  });
}

const DEFAULT_S = 600;

/** Adds a command that runs on the unit's machine; `tell` prints its result. */
function addDeed(
  backup: Command,
  deed: BackupRequest["do"],
  description: string,
  tell: (answer: BackupAnswer) => void,
): Command {
  return backup
    .command(deed)
    .argument("<unit>", "the unit that is saved, or the one that saves it")
    .description(description)
    .option("--timeout <seconds>", "how long it may take", atLeast(1), DEFAULT_S)
    .option("--standby", standbyHelp)
    .option("--json", "print JSON")
    .action(async (given: string, options: Options, self: Command) => {
      const { timeout, snapshot, json } = options;
      const session = await openSession(self);
      const unit = await select(session, given, options);
      const answer = await session.client.backup({ unit, do: deed, limitS: Math.ceil(timeout), snapshot });
      if (json) print(JSON.stringify(answer, null, 2));
      else tell(answer);
    });
}

function printSnapshots({ snapshots, backup }: BackupAnswer): void {
  const rows = snapshots.map(({ id, time, host, bytes }) => [
    id,
    time,
    host,
    bytes === null ? "-" : formatSize(bytes),
  ]);
  for (const line of formatTable([["SNAPSHOT", "TIME", "HOST", "SIZE"], ...rows])) print(line);
  const { verifiedSnapshot, problem } = backup ?? {};
  const which = verifiedSnapshot ? `, snapshot ${verifiedSnapshot}` : "";
  if (backup) tell(`Last verified: ${formatVerified(backup, systemClock.wall())}${which}`);
  if (problem) tell(`Warning: the last verification has failed: ${problem}`);
}

export function define(backup: Command): void {
  backup.addHelpText(
    "after",
    "\nThe unit that saves another one names it in [X-Flotilla] Backup=: flotillactl templates backup.service. All commands\n" +
      "run on its machine. flotillactl list-units --fields unit,backup,verified shows how old the last good one is,\n" +
      "and when one was last verified.",
  );
  addDeed(
    backup,
    "run",
    "save a unit now, and wait for the end; a backup that is under way ends first",
    (answer) => print(`${answer.unit} saved by ${answer.by} on ${callMachine(answer.machine)}`),
  );
  addDeed(backup, "list", "list the snapshots of a unit, the oldest first", printSnapshots);
  addDeed(
    backup,
    "verify",
    "check the repository, restore a snapshot into a scratch directory there, and run the unit's own check on it",
    ({ output, unit }) => {
      for (const line of output.split("\n")) if (line.trim() !== "") print(`  ${line}`);
      print(`The backup of ${unit} is good`);
    },
  ).option("--snapshot <id>", "not the latest one");
  addDeed(
    backup,
    "init",
    "make the repository for a unit's backups, once. Nothing makes it automatically, because an unreachable one looks like a missing one",
    ({ unit }) => print(`The repository for ${unit} is made`),
  );
  backup
    .command("restore")
    .argument("<unit>", "the unit that is saved, or the one that saves it")
    .description("stop a unit, replace its data by a snapshot, and start it; the former data are kept beside")
    .option("--snapshot <id>", "not the latest one")
    .option(
      "--time <time>",
      "recover PostgreSQL to this point in time: '2026-01-31 12:00:00+00'",
      parseRestoreTime,
    )
    .option("--standby", standbyHelp)
    .option("-y, --yes", "do not ask")
    .option("--timeout <seconds>", "how long each step may take", atLeast(1), DEFAULT_S)
    .option("--json", "print JSON")
    .action(async (given: string, options: RestoreOptions, self: Command) => {
      const session = await openSession(self);
      await restoreBackup(session, await select(session, given, options), options);
    });
  addUpgrade(backup);
}

function addUpgrade(backup: Command): void {
  backup
    .command("upgrade")
    .argument("[unit...]", "services, or their backup and restore units; default: all")
    .description("fix backup and restore units that an earlier release rendered; data and snapshots are kept")
    .option("--dry-run", "list the units and their faults, and change nothing")
    .option("-y, --yes", "do not ask")
    .option("--timeout <seconds>", "how long to wait for restarted services", atLeast(1), DEFAULT_S)
    .option("--json", "print JSON")
    .action(async (given: string[], options: UpgradeOptions, self: Command) => {
      // The template engine is slow to load.
      const { upgradeBackups } = await import("../data/backup-upgrade.ts");
      await upgradeBackups(await openSession(self), given, options);
    });
}
