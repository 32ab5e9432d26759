// A new btrfs standby receives only new snapshots. The earlier ones stay on the service's machine, and on its former
// machines. This file lists the snapshots of a service from all those places, and makes a chosen one readable for a
// restore.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { describeError, FlotillaError, hasCode } from "../../../util/error.ts";
import { replicaLocationOf } from "../decisions/replica-checks.ts";
import { chooseSnapshot } from "../decisions/restore.ts";
import { type BackupRoles, snapshotSpecOf } from "../decisions/spec.ts";
import { type FormerStandby, type Snapshot, snapshotsIn } from "../scripts/backup-commands.ts";
import { locateSnapshot, routeTo } from "./pins.ts";

/** Runs the operation `list` of the backup unit. */
type Lister = (from?: FormerStandby) => Promise<string>;

interface History {
  /** Oldest first. */
  readonly snapshots: Snapshot[];
  /** The machine of each snapshot that the backup unit did not list, by ID. */
  readonly holders?: ReadonlyMap<string, MachineRecord>;
  /** Where the backup unit listed the others. */
  readonly from?: FormerStandby | undefined;
  /** Why snapshots may be missing. */
  readonly problems: readonly string[];
}

/** Lists every reachable snapshot. If `wanted` is the snapshot of a release, only a machine that has it is read. */
export async function listHistory(
  leader: Leader,
  roles: BackupRoles,
  list: Lister,
  wanted?: string,
): Promise<History> {
  const { view, controllers } = leader;
  const from = locateSnapshot(leader, roles.by, wanted);
  const location = snapshotSpecOf(view.catalog, roles).isBtrfs && replicaLocationOf(view, roles.unit);
  if (from || !location) return { snapshots: snapshotsIn(await list(from)), from, problems: [] };

  const problems: string[] = [];

  const skip = (where: string, error: unknown): never[] => {
    problems.push(`cannot list the snapshots on ${where}: ${describeError(error)}`);
    return [];
  };

  const search = async (machine: MachineRecord) => {
    const names = await controllers.get(machine.id)?.link?.measureData("snapshots", location.path);
    return parseNames(names ?? "").map((named) => ({ ...named, machine }));
  };

  const standby = view.state.newestData.get(roles.unit)?.copy?.machine;
  const machines = [...view.state.machines.values()];
  const named = (
    await Promise.all(machines.map((one) => search(one).catch((error) => skip(callByAddress(one), error))))
  ).flat();

  const found = named.filter(({ machine }) => machine.id !== standby);
  const own = found.filter(({ machine }) => machine.id === view.homeOf(roles.by));
  const listed = await list().then(snapshotsIn, async (error) => {
    // After a move, the backup unit has no standby until the service has run. The last standby may be its own machine.
    const kept = named.filter(({ machine }) => machine.id === standby);
    if (hasCode(error, "backup-no-machine") && kept.length > 0) return kept.map(({ snapshot }) => snapshot);

    return own.length > 0 ? skip("the standby", error) : Promise.reject(error);
  });

  const unlisted = new Map([...found, ...own].map((one) => [one.snapshot.id, one]));
  for (const { id } of listed) unlisted.delete(id);

  // Times cannot decide this: clocks differ, and another machine may have the leftovers of a forgotten dataset.
  const isReplicated = view.state.backups.get(roles.unit)?.at != null;
  const latest = ((isReplicated && listed.at(-1)) || own.at(-1)?.snapshot || listed.at(-1))?.id;

  // A snapshot without a serial number has arrived since the search.
  const serials = new Map(named.map(({ snapshot, serial }) => [snapshot.id, serial]));
  const rank = ({ id }: Snapshot): number => (id === latest ? 2 ** 53 : (serials.get(id) ?? 2 ** 52));
  const snapshots = [...listed, ...[...unlisted.values()].map(({ snapshot }) => snapshot)].sort(
    (a, b) => rank(a) - rank(b),
  );

  return { snapshots, holders: new Map([...unlisted].map(([id, { machine }]) => [id, machine])), problems };
}

/** A new restic standby gets its repository with the first snapshot, so the advice to create one would be wrong. */
export function explainNewStandby({ view }: Leader, roles: BackupRoles, error: unknown): never {
  const isStandby =
    view.catalog.get(roles.by)?.flotilla.backup?.isForMachine && !snapshotSpecOf(view.catalog, roles).isBtrfs;
  const isEmpty = view.state.backups.get(roles.unit)?.at == null;
  if (!hasCode(error, "backup-unreachable") || !isStandby || !isEmpty) throw error;

  throw new FlotillaError(error.code, `the standby of ${roles.unit} is new, and has no snapshot yet`, {
    hint: `wait for the first one, or run flotillactl backup run ${roles.unit}`,
    cause: error,
  });
}

/** btrfs-copy.sh describes the names. */
const parseNames = (names: string): { serial: number; snapshot: Snapshot }[] =>
  [...names.matchAll(/^(\d+)_\d+_\d+_([\dT:.-]+Z)_([\da-f]+)_([^_\n]*)/gm)].map(
    ([, serial, time = "", id = "", host = ""]) => ({
      serial: Number(serial),
      snapshot: { id, time, host, bytes: null },
    }),
  );

/** Finds a snapshot, and lets the service's machine read it for two steps of `limitS`. @throws as `chooseSnapshot` */
export async function openSnapshot(
  leader: Leader,
  roles: BackupRoles,
  list: Lister,
  {
    snapshot: wanted = "latest",
    limitS,
  }: { readonly snapshot?: string | undefined; readonly limitS: number },
): Promise<{ found: Snapshot; from: FormerStandby | undefined }> {
  const history = await listHistory(leader, roles, list, wanted);
  const found = chooseSnapshot(history.snapshots, wanted) as Snapshot;
  const holder = history.holders?.get(found.id);
  const from = holder ? routeTo(leader.view, roles.by, holder) : history.from;

  if (holder && from?.host) await leader.datasets.grantTemporarily(roles.unit, holder.id, 2_000 * limitS);
  return { found, from };
}
