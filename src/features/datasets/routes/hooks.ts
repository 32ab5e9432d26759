// Registers the endpoints of datasets, which the other files of this directory define, and their requests to machines.

import type { RouteHooks } from "../../../api/hooks.ts";
import type { ConnectOptionsOf } from "../../../api/routes/machine-requests.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import { doBackup, transferSnapshot } from "../scripts/backup.ts";
import type { BackupOperation, Transfer } from "../scripts/backup-commands.ts";
import { backupRoutes } from "./backup.ts";
import { dataRoutes } from "./data.ts";
import { lossLimitRoutes } from "./loss-limit.ts";
import { poolIntervalRoutes } from "./pool-interval.ts";
import { transferRoutes } from "./transfers.ts";

const routes = [...backupRoutes, ...dataRoutes, ...lossLimitRoutes, ...poolIntervalRoutes, ...transferRoutes];

const machineRequests = (to: ConnectOptionsOf) => ({
  /** Runs an action on the backups that `unit` makes on this machine, and returns its output. */
  backup: (machine: MachineRecord, unit: string, operation: BackupOperation, limitS: number) =>
    doBackup(to(machine), unit, operation, limitS),
  /** Copies a snapshot of a service on `source` to a directory beside the data of another service on `target`. */
  transfer: (source: MachineRecord, target: MachineRecord, transfer: Transfer, signal: AbortSignal) =>
    transferSnapshot(to(source), to(target), transfer, signal),
});

export const hooks: RouteHooks = { routes, machineRequests };

declare module "../../../api/hooks.ts" {
  interface RouteLists {
    readonly datasets: typeof routes;
  }
}

declare module "../../../api/routes/machine-requests.ts" {
  interface MachineRequests extends ReturnType<typeof machineRequests> {}
}
