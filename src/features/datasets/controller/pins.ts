// A pinned snapshot is one that retention must not delete, because a rollback may need it. This file takes such a
// snapshot before a release, and later finds it again, perhaps on a machine that is no longer the standby.
// ../state/pins.ts records them.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import type { View } from "../../../core/schedule/view.ts";
import { isWanted } from "../../../core/schedule/wanted.ts";
import { formatSize } from "../../../core/unit/values.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { bytesAbove, pooledDirectoryOf, poolOf, RESERVE_PERCENT } from "../decisions/pool-space.ts";
import { findStandby } from "../decisions/replication.ts";
import { chooseSnapshot } from "../decisions/restore.ts";
import { backupRolesOf, backupUnitsInGroup, snapshotSpecOf, specOf } from "../decisions/spec.ts";
import {
  hasDataAtHome,
  isSavedAsStopped,
  isStopped,
  stoppedBackupUnitsOf,
} from "../decisions/stopped-backup.ts";
import { archivedBy } from "../options/data.ts";
import { type FormerStandby, snapshotsIn } from "../scripts/backup-commands.ts";
import { type PinnedSnapshot, pinsOf } from "../state/pins.ts";
import { awaitFirstStandby } from "./standbys.ts";

export interface SnapshotAttempt {
  readonly snapshot: PinnedSnapshot | null;
  /** Why there is no new snapshot. `snapshot` is then the latest one, if any can be read. */
  readonly problem: string | null;
  /** There is no fault whose repair would give a better snapshot. */
  readonly isUnavoidable?: boolean;
}

/** Takes a snapshot on the standby, or else in the pool of the service's own machine, or else in the repository. */
export async function takeSnapshot(
  leader: Leader,
  service: string,
  limitS: number,
): Promise<SnapshotAttempt> {
  const { view, controllers } = leader;
  const { catalog } = view;
  const home = view.state.machines.get(view.homeOf(service) ?? "");
  if (!home) return withoutMachine(view, service);
  if (!controllers.get(home.id)?.link) return { snapshot: null, problem: "its machine is not reachable" };

  const all = backupUnitsInGroup(catalog, service);
  const backupUnits = [
    ...all.filter((by) => catalog.get(by)?.flotilla.backup?.of === service),
    ...all.filter((by) => archivedBy(by) === service),
  ];

  const attempts: SnapshotAttempt[] = [];
  for (const by of backupUnits) {
    const isLocal = isBtrfs(view, by) && hasDataAtHome(view, service);
    for (const take of isLocal ? [takeAtDestination, takeHere] : [takeAtDestination]) {
      const attempt = await take(leader, { service, by, home, limitS }).catch(asAttempt);
      if (attempt.problem === null) return attempt;
      attempts.push(attempt);
    }
  }

  const faults = attempts.filter(({ isUnavoidable }) => !isUnavoidable);
  const problems = new Set((faults.length > 0 ? faults : attempts).map(({ problem }) => problem));
  return {
    snapshot: attempts.find(({ snapshot }) => snapshot)?.snapshot ?? null,
    problem: [...problems].join("; "),
    isUnavoidable: faults.length === 0,
  };
}

/** If a service does not fit on the machine with its data, only a release can make it fit, so that must not be refused. */
function withoutMachine(view: View, service: string): SnapshotAttempt {
  if (!isWanted(view, service))
    return { snapshot: null, problem: "it is not loaded; run flotillactl load first" };

  const { machines, newestData } = view.state;
  return machines.get(newestData.get(service)?.machine ?? "")?.status === "up"
    ? { snapshot: null, problem: "no machine can run it", isUnavoidable: true }
    : { snapshot: null, problem: "the machine with its data is not up" };
}

interface SnapshotOrder {
  readonly service: string;
  readonly by: string;
  readonly home: MachineRecord;
  readonly limitS: number;
}

const isBtrfs = (view: View, by: string): boolean =>
  snapshotSpecOf(view.catalog, backupRolesOf(view, by)).isBtrfs;

const asAttempt = (error: unknown): SnapshotAttempt => ({
  snapshot: null,
  problem: describeError(error),
  isUnavoidable: hasCode(error, "backup-empty"),
});

/** It needs neither a standby nor a running service. */
async function takeHere({ backup }: Leader, { by, home, limitS }: SnapshotOrder): Promise<SnapshotAttempt> {
  const taken = (await backup(home, by, { do: "snapshot-here" }, limitS)).trim();
  const listing = await backup(home, by, { do: "list", from: { host: "", hostKey: "" } }, limitS);
  const { id, time } = chooseSnapshot(snapshotsIn(listing), taken);
  return { snapshot: { id, time, by, machines: [home.id] }, problem: null };
}

async function takeAtDestination(leader: Leader, order: SnapshotOrder): Promise<SnapshotAttempt> {
  const { view, controllers, backup } = leader;
  const { service, by, home, limitS } = order;
  const machines: string[] = [];
  let from: FormerStandby | undefined;

  if (view.catalog.get(by)?.flotilla.backup?.isForMachine) {
    await awaitFirstStandby(leader, service);
    const standby = view.state.machines.get(view.state.newestData.get(service)?.copy?.machine ?? "");
    if (!standby) {
      const isUnavoidable = findStandby(view, service) === undefined;
      return { snapshot: null, problem: "it has no standby", isUnavoidable };
    }

    if (!controllers.get(standby.id)?.link) {
      return { snapshot: null, problem: `its standby ${callByAddress(standby)} is not reachable` };
    }

    from = routeTo(view, by, standby);
    machines.push(standby.id, ...(isBtrfs(view, by) && hasDataAtHome(view, service) ? [home.id] : []));
  }

  const outcome = await runOnce(leader, order).catch(asAttempt);
  const latest = await backup(home, by, { do: "list", from }, limitS)
    .then((listing) => chooseSnapshot(snapshotsIn(listing), "latest"))
    .catch((error) => (outcome.problem === null ? Promise.reject(error) : undefined));

  return { ...outcome, snapshot: latest ? { id: latest.id, time: latest.time, by, machines } : null };
}

/** Makes the latest snapshot of the backup unit one of the present data. */
async function runOnce(
  leader: Leader,
  { service, by, home, limitS }: SnapshotOrder,
): Promise<SnapshotAttempt> {
  const { view, controllers } = leader;
  const done = { snapshot: null, problem: null };
  if (controllers.get(home.id)?.units?.of(service).active === "active") {
    await leader.backup(home, by, { do: "run" }, limitS);
    return done;
  }

  const canSaveStopped = stoppedBackupUnitsOf(view, service).includes(by);
  if (canSaveStopped && isStopped(view, service)) {
    await leader.stoppedBackups.save(by, limitS);
    if (isSavedAsStopped(view, by)) return done;
  }

  // A crashing service may start again at any moment. If a stop cannot save it either, only the release can repair it.
  return canSaveStopped && !isStopped(view, service)
    ? { ...done, problem: `it is down; run flotillactl stop ${service}, which saves its data` }
    : { ...done, problem: "it is not running", isUnavoidable: true };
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
