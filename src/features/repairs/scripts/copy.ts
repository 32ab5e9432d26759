// `flotillactl cp` copies files to or from a service's directory, or out of one of its snapshots. This file builds the
// command lines that run on the machine. copy.sh has the shell functions that they call.

import { shellScript } from "../../../util/shell-script.ts";
import { inUnitCall } from "../../datasets/scripts/backup-commands.ts";
import { programText } from "../../datasets/scripts/program.ts";

/** The exit status of a machine that does not have the snapshot. */
export const NO_SNAPSHOT = 44;

/** Follows the name of a log that a copy would leave behind. */
export const OMITTED_LOG =
  "would be left out, and an SQLite database is incomplete without it; copy the whole directory";

/** Follows the name of a log whose database a copy would replace. */
export const STALE_LOG =
  "would remain in the target, and corrupt a copied SQLite database; remove it, or copy to another place";

const RESTIC_S_MAX = 86_400;

const functions = (): string =>
  shellScript("features/repairs/scripts/copy.sh", { NO_SNAPSHOT, OMITTED_LOG, STALE_LOG });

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
