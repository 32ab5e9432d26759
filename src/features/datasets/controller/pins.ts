// A pinned snapshot is one that retention must not delete, because a rollback may need it. This file takes such a
// snapshot before a release, and later finds it again, perhaps on a machine that is no longer the standby.
// ../state/pins.ts records them.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { View } from "../../../core/schedule/view.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { describeError, FlotillaError } from "../../../util/error.ts";
import { bytesAbove, pooledDirectoryOf, poolOf, RESERVE_PERCENT } from "../decisions/pool-space.ts";
import { chooseSnapshot } from "../decisions/restore.ts";
import { backupRolesOf, backupUnitsInGroup, snapshotSpecOf, specOf } from "../decisions/spec.ts";
import { archivedBy } from "../options/data.ts";
import { type BackupOperation, type FormerStandby, snapshotsIn } from "../scripts/backup-commands.ts";
import { type PinnedSnapshot, pinsOf } from "../state/pins.ts";

export interface SnapshotAttempt {
  readonly snapshot: PinnedSnapshot | null;
  /** Why there is no new snapshot. `snapshot` is then the latest one, if any can be read. */
  readonly problem: string | null;
}

/** Takes a snapshot on the standby, or else in the repository. */
export async function takeSnapshot(
  context: LeaderContext,
  service: string,
  limitS: number,
): Promise<SnapshotAttempt> {
  const { catalog } = context.view;
  const all = backupUnitsInGroup(catalog, service);
  const backupUnits = [
    ...all.filter((by) => catalog.get(by)?.flotilla.backup?.of === service),
    ...all.filter((by) => archivedBy(by) === service),
  ];

  let best: SnapshotAttempt = { snapshot: null, problem: "it has no backup unit" };
  for (const by of backupUnits) {
    const attempt = await takeWith(context, service, by, limitS).catch((error) => ({
      snapshot: null,
      problem: describeError(error),
    }));
    if (attempt.problem === null) return attempt;

    if (!best.snapshot) best = attempt;
  }

  return best;
}

async function takeWith(
  { view, controllers, backup }: LeaderContext,
  service: string,
  by: string,
  limitS: number,
): Promise<SnapshotAttempt> {
  const { state, catalog } = view;
  const home = state.machines.get(view.homeOf(by) ?? "");
  if (!home || !controllers.get(home.id)?.link) {
    return { snapshot: null, problem: "it is not on a reachable machine" };
  }

  const machines: string[] = [];
  if (catalog.get(by)?.flotilla.backup?.isForMachine) {
    const standby = state.newestData.get(service)?.copy?.machine;
    if (standby === undefined || !controllers.get(standby)?.link) {
      return { snapshot: null, problem: "it has no reachable standby" };
    }

    machines.push(standby, ...(snapshotSpecOf(catalog, backupRolesOf(view, by)).isBtrfs ? [home.id] : []));
  }

  const perform = (operation: BackupOperation): Promise<string> => backup(home, by, operation, limitS);
  const isRunning = controllers.get(home.id)?.units?.of(service).active === "active";
  const problem = isRunning
    ? await perform({ do: "run" }).then(() => null, describeError)
    : "it is not running";

  const { id, time } = chooseSnapshot(snapshotsIn(await perform({ do: "list" })), "latest");
  return { snapshot: { id, time, by, machines }, problem };
}

/**
 * Where the backup unit `by` finds a pinned snapshot. Undefined: at its usual destination.
 * @throws FlotillaError `backup-unreachable`
 */
export function locateSnapshot(
  { view, controllers }: Pick<LeaderContext, "view" | "controllers">,
  by: string,
  id: string | undefined,
): FormerStandby | undefined {
  const { state } = view;
  const { unit } = backupRolesOf(view, by);
  const { machines = [] } = pinsOf(state, unit).find((pin) => pin.id === id && pin.by === by) ?? {};
  if (machines.length === 0) return undefined;

  const holder = state.machines.get(machines.find((one) => controllers.get(one)?.link) ?? "");
  if (!holder) {
    throw new FlotillaError("backup-unreachable", `snapshot ${id} of ${unit} is on no reachable machine`, {
      hint: `bring back ${machines.map((one) => state.machines.get(one)?.address ?? one).join(" or ")}, or choose another snapshot from flotillactl backup list ${unit}`,
    });
  }

  return routeTo(view, by, holder);
}

/** How the backup unit `by` reads the snapshots on a machine. Undefined for its standby. */
export function routeTo(view: View, by: string, holder: MachineRecord): FormerStandby | undefined {
  if (holder.id === view.homeOf(by)) return { host: "", hostKey: "" };
  if (holder.id === view.state.newestData.get(backupRolesOf(view, by).unit)?.copy?.machine) return undefined;
  return { host: `-p ${holder.port} ${holder.user}@${holder.address}`, hostKey: holder.hostKey };
}

/** Warns if a migration that rewrites all data would displace the snapshot that could undo it. */
export async function checkRoomForRewrite(
  context: LeaderContext,
  service: string,
): Promise<string | undefined> {
  const { view, controllers } = context;
  const directory = pooledDirectoryOf(view, service);
  const { machine: home = "", copy } = view.state.newestData.get(service) ?? {};
  if (!directory || !copy || specOf(view.catalog, service).standbyRepository) return undefined;

  const [tightest] = [home, copy.machine]
    .flatMap((id) => {
      const [machine, pool] = [view.state.machines.get(id), poolOf(context.situation(), id)];
      return machine && pool ? { machine, pool, spareBytes: bytesAbove(pool, RESERVE_PERCENT) } : [];
    })
    .sort((a, b) => a.spareBytes - b.spareBytes);
  if (!tightest) return undefined;

  const { machine, pool, spareBytes } = tightest;

  // Measuring takes time, and the data are no larger than all contents of the pool.
  if (spareBytes >= pool.sizeBytes - pool.freeBytes) return undefined;

  const usage = (await controllers.get(home)?.link?.measurePool([directory]))?.get(directory);
  if (usage && usage.copyBytes <= spareBytes) return undefined;

  return (
    `the pool of ${callByAddress(machine)} has ${formatSize(pool.freeBytes)} free, so a migration that rewrites the data of ` +
    `${service}${usage ? ` (${formatSize(usage.copyBytes)})` : ""} may delete the snapshot for its rollback; enlarge the pool`
  );
}
