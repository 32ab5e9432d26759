import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { restorerOf } from "../decisions/backup-roles.ts";
import { archivedBy } from "../options/data.ts";
import type { NewestData } from "../state/newest-data.ts";
import { backupSteps, restoreSteps, startSteps } from "./data-copy.ts";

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
