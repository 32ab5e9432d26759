// `flotillactl cp` copies files to or from a service's directory, or out of one of its snapshots. This file builds the
// command lines that run on the machine. copy.sh has the shell functions that they call.

import { shellScript } from "../../../util/shell-script.ts";
import { inUnitCall } from "../../datasets/scripts/backup-commands.ts";
import { programText } from "../../datasets/scripts/program.ts";

/** The exit status of a machine that does not have the snapshot. */
export const NO_SNAPSHOT = 44;

/** Follows the name of a log whose database a copy replaces. */
export const STALE_LOG =
  "remains in the target, and would corrupt a copied SQLite database; remove it before the database is opened";

const RESTIC_S_MAX = 86_400;

const functions = (): string => shellScript("features/repairs/scripts/copy.sh", { NO_SNAPSHOT, STALE_LOG });

/** The command line that calls a function of copy.sh. */
export const copyCommand = (...call: string[]): string[] => [
  "/bin/sh",
  "-ec",
  `${functions()}"$@"`,
  "cp",
  ...call,
];

/** The command line that sends a path of a snapshot in the repository of the backup unit `by`. */
export const resticCopyCommand = (by: string, snapshot: string, path: string): string[] => [
  ...["sh", "-ec", programText("request"), "cp"],
  ...inUnitCall({
    backupUnit: by,
    limitS: RESTIC_S_MAX,
    program: functions() + programText("store"),
    options: "-p PrivateTmp=yes",
    // systemd expands variables in arguments.
    args: ["send_restic", snapshot, path.replaceAll("$", "$$$$")],
  }),
];
