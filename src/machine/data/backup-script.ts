import { programText } from "../../backup/program.ts";
import { restoreDirectory } from "../../lease/paths.ts";
import { archivedBy } from "../../unit/data.ts";

/** What can be done with a unit's backups, on its machine. */
export type BackupDeed =
  | { readonly do: "init" | "list" | "run" }
  /**
   * With `attempt`, at low cost, and not again if the same attempt has ended well. With `restore`, by the repository, secret and
   * hook of that restore unit.
   */
  | {
      readonly do: "verify";
      readonly snapshot: string;
      readonly attempt?: string;
      readonly restore?: string | undefined;
    }
  /** Asks the restore unit for a snapshot; reads the result; takes the request back. */
  | {
      readonly do: "ask";
      readonly restore: string;
      readonly snapshot: string;
      readonly time?: string | undefined;
    }
  /** Restores a snapshot beside the directory of a replica set. */
  | { readonly do: "stage"; readonly snapshot: string; readonly time?: string | undefined }
  | { readonly do: "asked" | "withdraw"; readonly restore: string };

/** systemd removes a private /var/tmp however its unit ends; after a power cut, at the next boot. */
const inScratch = "-p PrivateTmp=yes --setenv=SCRATCH=/var/tmp/verify";

/**
 * For what no person waits for: it gets what others leave, at most half a core, and is the first to go when memory is short.
 */
const atLowCost =
  "-p Nice=19 -p CPUWeight=1 -p CPUQuota=50% -p IOWeight=1 -p IOSchedulingClass=idle -p OOMScoreAdjust=1000";

/** The command for `unit`, which saves another one. What it starts ends after `limitS`. */
export function backupCommand(unit: string, deed: BackupDeed, limitS: number): readonly string[] {
  const call = (...args: string[]) => ["sh", "-ec", programText("request"), "backup", ...args];
  const inUnit = (options: string, restore: string, ...args: string[]) =>
    call("in_unit", unit, String(limitS), programText("store"), options, restore, ...args);
  switch (deed.do) {
    case "init":
    case "list":
      return inUnit("", "", deed.do);
    case "verify": {
      const { snapshot, attempt = "", restore = "" } = deed;
      return inUnit(
        attempt === "" ? inScratch : `${inScratch} ${atLowCost}`,
        restore,
        "verify",
        attempt,
        snapshot,
      );
    }
    case "stage":
      return inUnit("", "", "stage", deed.snapshot, deed.time ?? "");
    case "run":
      return call("run", unit, String(limitS));
    case "ask":
      return call(
        "ask",
        `${restoreDirectory}/${deed.restore}`,
        deed.snapshot,
        ...(archivedBy(unit) ? [deed.time ?? "", "archive"] : deed.time ? [deed.time] : []),
      );
    case "asked":
    case "withdraw":
      return call(deed.do, `${restoreDirectory}/${deed.restore}`);
  }
}
