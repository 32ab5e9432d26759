// A replica that cannot be restored would otherwise be noticed only in a failover. This file finds a service's replica
// on its standby, and decides when the leader has it checked.

import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import type { Verdict } from "../../../core/leader/queue.ts";
import type { View } from "../../../core/schedule/view.ts";
import { environmentFilesOf, parseEnvironmentFile } from "../../../core/unit/environment-file.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import type { StandbyMethod } from "../options/data.ts";
import type { Standby } from "../state/dataset.ts";
import { backupUnitOf, isCurrent } from "./replication.ts";
import { specOf } from "./spec.ts";

/** The password of the restic replica of DataStandby=yes. Only root can read that replica. */
export const REPLICA_PASSWORD = "replica";

/** How a standby stores the replica of a service. */
export interface ReplicaLocation {
  readonly method: StandbyMethod;
  readonly path: string;
  /** For restic, if the cluster knows it. */
  readonly password?: string | undefined;
}

const locations = new WeakMap<Unit, ReplicaLocation | undefined>();

/** Undefined without a standby, and for a backup unit that replicates in a way of its own. */
export function replicaLocationOf({ catalog }: View, service: string): ReplicaLocation | undefined {
  const unit = catalog.get(specOf(catalog, service).backupUnit ?? "");
  if (!unit?.flotilla.backup?.isForMachine) return undefined;

  if (!locations.has(unit)) locations.set(unit, readLocation(unit));
  return locations.get(unit);
}

function readLocation(unit: Unit): ReplicaLocation | undefined {
  const { backup, backupDirectory, wantsReplicationKey } = unit.flotilla;
  if (backupDirectory && /^Environment=.*\bBACKUP_SCRIPT=/m.test(unit.text)) {
    return { method: "btrfs", path: `${backupDirectory}.copies` };
  }

  const definition = /^Environment="BACKUP_RESTIC=.*sftp:copy:.*/m.exec(unit.text)?.[0];
  const secrets = new Map(
    environmentFilesOf(unit).flatMap((file) => [...parseEnvironmentFile(file?.text ?? "").variables]),
  );

  // A managed key reaches only the repository that the unit file names.
  const path = (wantsReplicationKey ? undefined : secrets.get("RESTIC_REPOSITORY")) ?? backup?.repository;
  if (definition === undefined || !path?.startsWith("/")) return undefined;
  if (definition.includes(`RESTIC_PASSWORD=${REPLICA_PASSWORD};`)) {
    return { method: "restic", path, password: REPLICA_PASSWORD };
  }

  const isIndirect = secrets.has("RESTIC_PASSWORD_FILE") || secrets.has("RESTIC_PASSWORD_COMMAND");
  return { method: "restic", path, password: isIndirect ? undefined : secrets.get("RESTIC_PASSWORD") };
}

export type ReplicaTask = { readonly location: ReplicaLocation; readonly standby: Standby } & (
  | {
      readonly do: "check";
      readonly bootId: string;
      readonly hasSnapshot: boolean;
      /** After a reboot: a replica that has received nothing since this time has gone back. */
      readonly expectedUntil?: number;
      /** By how much the clock of the service's machine was behind the leader's at the last run. */
      readonly senderLagMs?: number;
    }
  | { readonly do: "set-aside" }
);

/** While replication fails, checks are at least this far apart, in milliseconds. The distance doubles, because a check reads all data. */
const RECHECK_MS = 60_000;

/** Clocks differ. Unchanged data of a frequent backup are confirmed only once a minute, which a power cut can also undo. */
const TOLERANCE_MS = { ordinary: 10_000, frequent: 150_000 };

/** A replica is checked once in each boot of its standby, and after a failed replication, verification or restore. */
export function decideReplicaCheck(
  { view, machines, wallMs }: Situation,
  unit: string,
): Verdict<ReplicaTask> {
  const { state } = view;
  const dataset = state.newestData.get(unit);
  const location = replicaLocationOf(view, unit);
  if (!dataset?.copy || !location) return {};

  const { copy, fallback } = dataset;
  const { at = null, ownAt, failingSince, verification } = state.backups.get(unit) ?? {};
  const isReady = (machine: string): boolean => machines.get(machine)?.phase === "ready";

  const check = (standby: Standby, savedAt: number | null): Verdict<ReplicaTask> => {
    const bootId = state.machines.get(standby.machine)?.bootId;
    if (!bootId) return {};

    const task = { do: "check", location, standby, bootId, hasSnapshot: savedAt !== null } as const;
    if (savedAt === null || isChecked(view, standby)) return { task };

    const isFrequent = view.catalog.get(backupUnitOf(view, unit) ?? "")?.flotilla.backup?.isFrequent;
    const expectedUntil = savedAt - TOLERANCE_MS[isFrequent ? "frequent" : "ordinary"];

    // The date of a replica that has gone back is not that of the last run.
    const senderLagMs = savedAt === standby.endsAt ? 0 : savedAt - (ownAt ?? savedAt);
    return { task: { ...task, expectedUntil, senderLagMs } };
  };

  if (fallback && isReady(fallback.copy.machine) && !isChecked(view, fallback.copy)) {
    return check(fallback.copy, fallback.savedAt);
  }

  if (!isReady(copy.machine)) return {};
  if (!copy.check || !isChecked(view, copy)) return check(copy, at);

  if (copy.check.damage !== null) {
    // A damaged replica may be all that is left of the data, unless the service runs with them.
    const isRunning = machines.get(dataset.machine)?.units?.of(unit).active === "active";
    return isRunning && isCurrent(view, unit, dataset)
      ? { task: { do: "set-aside", location, standby: copy } }
      : {};
  }

  // A service that is placed again with the same standby may have returned because its restore failed.
  const placedAt = isCurrent(view, unit, dataset) ? state.placements.get(unit)?.since : undefined;
  const doubtedAt = Math.max(placedAt ?? 0, verification?.problem ? verification.at : 0);

  // These times may be from a clock that is ahead.
  if (copy.check.at < doubtedAt) {
    return wallMs < doubtedAt ? { againMs: doubtedAt - wallMs } : check(copy, at);
  }

  if (failingSince === undefined) return {};

  const failingMs = copy.check.at - failingSince;
  const againMs = (failingMs < 0 ? failingSince : copy.check.at + Math.max(RECHECK_MS, failingMs)) - wallMs;
  return againMs > 0 ? { againMs } : check(copy, at);
}

const isChecked = ({ state }: View, { machine, check }: Standby): boolean =>
  check !== undefined && check.bootId === state.machines.get(machine)?.bootId;

/** Why it is unknown whether a failover could restore the service. The failover itself still tries. */
export function whyUnchecked(view: View, unit: string): string | undefined {
  const dataset = view.state.newestData.get(unit);
  const standby = dataset?.fallback?.copy ?? dataset?.copy;
  const machine = view.state.machines.get(standby?.machine ?? "");
  if (!standby || !machine || !replicaLocationOf(view, unit)) {
    return undefined;
  }

  const replica = `the replica of ${unit} on ${callByAddress(machine)}`;
  if (machine.status !== "up") return `${replica} is unreachable`;

  return isChecked(view, standby)
    ? undefined
    : `${replica} has not passed its check since that machine started`;
}
