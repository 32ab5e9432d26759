// The checks before a restore: which snapshot the user means, and whether a snapshot of one service can become the data
// of another without affecting the first.

import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import type { BackupAnswer } from "../routes/backup.ts";
import type { LostWrites } from "../state/dataset.ts";
import { type BackupRoles, backupRolesOf, snapshotSpecOf } from "./spec.ts";

type Snapshot = BackupAnswer["snapshots"][number];

/** Finds a snapshot by `latest`, by its id, or by the beginning of its id. @throws FlotillaError `backup-no-snapshot` */
export function chooseSnapshot(snapshots: readonly Snapshot[], wanted: string): Snapshot {
  const isWanted = ({ id, isForeign }: Snapshot) =>
    wanted === "latest" ? !isForeign : id.startsWith(wanted) || wanted.startsWith(id);

  const found = snapshots.findLast(isWanted);
  if (found) return found;

  throw new FlotillaError(
    "backup-no-snapshot",
    wanted === "latest" ? "the repository has no snapshot" : `no such snapshot: ${wanted}`,
    {
      hint: "run flotillactl backup list to see all snapshots",
    },
  );
}

/** In place of a snapshot ID: the older data of a machine that has gone back in time. */
export const SET_ASIDE = "set-aside";

/** The older data of a service on its machine `home`. @throws FlotillaError `backup-no-snapshot`, `restore-not-home` */
export function chooseOlderData({ state }: View, unit: string, home: string): LostWrites {
  const dataset = state.newestData.get(unit);
  const older =
    dataset?.lostWrites?.filter(
      ({ isOlder, directory }) => isOlder && directory === dataset.paths?.directory,
    ) ?? [];
  const found = older.findLast(({ machine }) => machine === home) ?? older.at(-1);
  if (!found) throw noOlderData(unit);
  if (found.machine === home && dataset?.machine === home) return found;

  throw new FlotillaError("restore-not-home", `the older data of ${unit} are on machine ${found.machine}`, {
    hint: "first move the service there, and let it start",
  });
}

export const noOlderData = (unit: string): FlotillaError =>
  new FlotillaError("backup-no-snapshot", `${unit} has no older data from a restored disk`, {
    hint: "flotillactl cp --from set-aside reads other set-aside directories",
  });

// Whether a snapshot of one service can become the data of another.

const refusal = (message: string, hint: string): FlotillaError =>
  new FlotillaError("restore-into-refused", message, { hint });

/** The service that receives a snapshot. @throws FlotillaError `restore-into-refused`, or as `backupRolesOf` */
export function restoreTargetOf(view: View, name: string): BackupRoles {
  const noDirectory = () =>
    refusal(
      `${name} has no data directory with backups`,
      "give it Data= and DataBackup= or DataStandby=, or explicit backup units",
    );

  try {
    const roles = backupRolesOf(view, name);
    if (snapshotSpecOf(view.catalog, roles).directories.length === 0) throw noDirectory();
    if (parseUnitName(roles.unit).isTemplate && !view.state.replicaSets.has(roles.unit)) {
      throw refusal(
        `the instances of ${roles.unit} have no common data directory`,
        "restore into a single service or a replica set",
      );
    }

    return roles;
  } catch (error) {
    throw hasCode(error, "backup-none") ? noDirectory() : error;
  }
}

/** The mounts that run only while `unit` needs them. */
export function mountsNeededBy(
  { state, catalog }: View,
  unit: string,
): { name: string; desired: "inactive" | "loaded" }[] {
  return closureOf(unit, catalog.requirements).flatMap((name) => {
    const desired = state.units.get(name)?.desired;
    return name.endsWith(".mount") && desired && desired !== "launched" ? { name, desired } : [];
  });
}

interface SnapshotForm {
  /** The kind of data; empty if neither service states one. */
  readonly kind: string;
  /** The restore hook must turn the snapshot into data. A btrfs snapshot holds the data themselves. */
  readonly needsHook: boolean;
}

/** @throws FlotillaError `restore-into-refused` */
export function checkRestoreInto(view: View, source: BackupRoles, target: BackupRoles): SnapshotForm {
  expectIndependent(view, source, target);
  const [from, to] = [snapshotSpecOf(view.catalog, source), snapshotSpecOf(view.catalog, target)];
  if (from.directories.length !== to.directories.length) {
    throw refusal(
      `${source.unit} and ${target.unit} have different numbers of data directories: ${from.directories.length} and ${to.directories.length}`,
      "declare the same number in both; they are matched in order",
    );
  }

  if (from.kind !== undefined && to.kind !== undefined && from.kind !== to.kind) {
    throw refusal(
      `${source.unit} has data of kind ${from.kind}, but ${target.unit} has data of kind ${to.kind}`,
      "restore into a service with the same DataKind=",
    );
  }

  const needsHook = !from.isBtrfs;
  if (needsHook && from.hasRestoreHook !== to.hasRestoreHook) {
    throw refusal(
      `only one of ${source.unit} and ${target.unit} has a restore hook, so their snapshots differ in form`,
      "give both the same DataHook=restore, or the same after command in their restore units",
    );
  }

  return { kind: from.kind ?? to.kind ?? "", needsHook };
}

/** Stopping the target and replacing its directories must not affect the source. */
function expectIndependent(view: View, source: BackupRoles, target: BackupRoles): void {
  if (source.unit === target.unit) {
    throw refusal(`cannot restore ${source.unit} into itself`, "to replace its own data, omit --into");
  }

  if (source.launched.length > 0 && source.launched.every((unit) => target.launched.includes(unit))) {
    throw refusal(
      `stopping ${target.unit} would also stop ${source.unit}`,
      "restore into a service that neither the source nor its users require",
    );
  }

  const machine = machinesOf(view, source).find((one) => machinesOf(view, target).includes(one));
  const isWithin = (path: string, parent: string) => `${path}/`.startsWith(`${parent}/`);
  const directoriesOf = (roles: BackupRoles) => snapshotSpecOf(view.catalog, roles).directories;

  const shared = directoriesOf(source).find((one) =>
    directoriesOf(target).some((other) => isWithin(one, other) || isWithin(other, one)),
  );
  if (machine !== undefined && shared !== undefined) {
    throw refusal(
      `${source.unit} and ${target.unit} both use ${shared} on machine ${machine}`,
      `give ${target.unit} a directory of its own`,
    );
  }
}

function machinesOf({ state }: View, { unit, by }: BackupRoles): string[] {
  const assignments = Object.values(state.replicaSets.get(unit)?.seats ?? {});
  return [state.placements.get(by), ...assignments].flatMap((place) => place?.machine ?? []);
}
