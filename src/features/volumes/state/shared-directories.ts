// A bind mount can move between machines only if its source is the same shared storage on each of them. A machine that
// has not mounted that storage shows an empty local directory at the same path. This file records what each machine has
// there, and says why a machine cannot use it. ../controller/storages.ts inspects the machines.

import { type ApplyContext, done } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState } from "../../../core/cluster/state.ts";

/**
 * What a machine has at the source of a bind mount. `same`: the shared storage · `other`: a different directory · `apart`: a
 * different directory that is in use, and is left in use · `missing`: nothing.
 */
export type Finding = "same" | "other" | "apart" | "missing";

/** A path that mounts bind, and what machines have there. */
export interface StorageRecord {
  /** The file that marks the storage; null: no mark can be written there. */
  readonly mark: string | null;
  /** The inode of the directory, if it has no mark. */
  readonly inode: string | null;
  /** By machine; absent: not checked yet. */
  readonly machines: Readonly<Record<string, Finding>>;
}

/** Whether the reference storage has been chosen. */
export const isAgreed = (record: StorageRecord | undefined): record is StorageRecord =>
  record !== undefined && (record.mark !== null || record.inode !== null);

/** Why a machine, at the address `host`, cannot use the storage at `path`. */
export type StorageProblem = { readonly path: string; readonly host: string } & (
  | { readonly code: "unchecked" | "missing" }
  | { readonly code: "differs"; readonly other: string }
  | { readonly code: "changed"; readonly mark: string | null }
);

/** Records what machines have at a path; null: no mount binds it. Each change makes one event, whichever member leads. */
export function noteStorage(
  ctx: ApplyContext,
  { what, mounts, record }: { what: string; mounts: readonly string[]; record: StorageRecord | null },
): Answer {
  const { storages } = ctx.state;
  const before = storages.get(what)?.machines ?? {};
  for (const mount of mounts) ctx.changes.units.add(mount);

  if (record === null) {
    storages.delete(what);
    return done();
  }

  storages.set(what, record);
  const unit = mounts[0] === undefined ? {} : { unit: mounts[0] };
  const changed = Object.entries(record.machines).filter(([id, finding]) => finding !== before[id]);

  for (const [machine] of changed) {
    const problem = findProblem(ctx.state, what, machine, false);
    if (problem !== undefined) ctx.tell({ kind: "storage", ...unit, machine, problem });
  }

  const same = machinesWith(ctx.state, record);
  if (same.length > 1 && changed.some(([, finding]) => finding === "same")) {
    ctx.tell({ kind: "storage", ...unit, path: what, hosts: same });
  }

  return done();
}

/** Why `machine` cannot run what needs the storage at `what`, and what to do; undefined: it can. */
export function storageProblem(
  state: ClusterState,
  what: string,
  machine: string,
  mayBeMounted = false,
): string | undefined {
  const problem = findProblem(state, what, machine, mayBeMounted);
  return problem && describeStorageProblem(problem);
}

function findProblem(
  state: ClusterState,
  path: string,
  machine: string,
  mayBeMounted: boolean,
): StorageProblem | undefined {
  const record = state.storages.get(path);
  const finding = record?.machines[machine];
  const host = state.machines.get(machine)?.address ?? machine;

  // Without a mark systemd on that machine could not notice that the directory is another one.
  if (finding === undefined && isAgreed(record) && (record.mark === null || mayBeMounted)) {
    return { code: "unchecked", path, host };
  }

  if (record === undefined || finding === undefined || finding === "same") return undefined;
  if (finding === "missing") return { code: "missing", path, host };

  const [other] = machinesWith(state, record);
  return other === undefined
    ? { code: "changed", path, host, mark: record.mark }
    : { code: "differs", path, host, other };
}

export function describeStorageProblem(problem: StorageProblem): string {
  const { path, host } = problem;
  switch (problem.code) {
    case "unchecked":
      return `${path} on ${host} has not been verified as shared storage yet`;
    case "missing":
      return `${path} is missing on ${host}: mount the storage there`;
    case "differs":
      return `${path} is not the same directory on ${problem.other} and ${host}: mount the shared storage on both machines`;
    case "changed": {
      const override =
        problem.mark === null ? "" : `; if the storage is correct, run touch ${path}/${problem.mark} there`;
      return `${path} on ${host} is not the storage that was verified earlier: mount the original storage${override}`;
    }
  }
}

const machinesWith = ({ machines }: ClusterState, record: StorageRecord): string[] =>
  Object.entries(record.machines).flatMap(([id, finding]) =>
    finding === "same" ? [machines.get(id)?.address ?? id] : [],
  );
