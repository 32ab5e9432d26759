import type { OptionHooks } from "../../../core/unit/hooks.ts";
import type { VolumeDefinition } from "./container.ts";
import type { DataOptions } from "./data.ts";
import type { StateDirectory } from "./own-state.ts";

declare module "../../../core/unit/flotilla.ts" {
  interface FlotillaOptions {
    /** The data that the service declares; undefined: it has no Data=. */
    readonly data: DataOptions | undefined;
    /** What this unit saves, and how old that may get; undefined: it saves nothing. */
    readonly backup: BackupOptions | undefined;
    /** The unit whose data this one restores before that starts. */
    readonly restores: string | undefined;
    /** Of a backup or restore unit: BACKUP_DIRECTORY in its environment. */
    readonly backupDirectory: string | undefined;
    /** Of a backup or restore unit: BACKUP_MOUNTS, the paths at which the subdirectories of `backupDirectory` are mounted. */
    readonly backupMounts: readonly string[] | undefined;
    /** How many milliseconds of writes a failover may lose; infinite for no limit. */
    readonly maxDataLossMs: number | undefined;
    /** Of a backup or restore unit: the cluster provides its SSH key for the standby. */
    readonly wantsReplicationKey: boolean;
  }
}

declare module "../../../core/unit/unit.ts" {
  interface Unit {
    /** Directories in which it keeps state. */
    readonly ownState: readonly StateDirectory[];
    readonly volumeDefinitions: readonly VolumeDefinition[];
  }
}

export const hooks: OptionHooks = {};
