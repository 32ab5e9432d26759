import { type ApplyContext, done } from "./apply-context.ts";
import type { CommandOf } from "./command.ts";
import type { Answer, ClusterState } from "./state.ts";
import { textsOf } from "./stored-texts.ts";

/**
 * What a machine has where a mount's storage should be: `same` as the others · `other`: another directory · `apart`:
 * another directory that is in use, and stays so · `missing`: nothing.
 */
export type Finding = "same" | "other" | "apart" | "missing";

/** A path that mounts bind, and what machines have there. */
export interface StorageRecord {
  /** The file that marks the storage; null: no mark can be written there. */
  readonly mark: string | null;
  /** Of storage without a mark: the inode of its directory. */
  readonly inode: string | null;
  /** By machine; absent: not checked yet. */
  readonly machines: Readonly<Record<string, Finding>>;
}

/** Whether the members agree which storage it has to be. */
export const isAgreed = (record: StorageRecord | undefined): record is StorageRecord =>
  record !== undefined && (record.mark !== null || record.inode !== null);

type Told = CommandOf<"storage">;

/** Records what machines have at a path; null: no mount binds it. Each change makes one event, whichever member leads. */
export function noteStorage(ctx: ApplyContext, { what, mounts, record }: Told): Answer {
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
    const problem = storageProblem(ctx.state, what, machine);
    if (problem !== undefined) ctx.tell("storage", problem, { ...unit, machine });
  }
  const same = machinesWith(ctx.state, record);
  if (same.length > 1 && changed.some(([, finding]) => finding === "same"))
    ctx.tell("storage", `${what} is the same directory on ${same.join(", ")}`, unit);
  return done();
}

/** Why `machine` cannot run what needs the storage at `what`, and what to do; undefined: it can. */
export function storageProblem(
  state: ClusterState,
  what: string,
  machine: string,
  mayBeMounted = false,
): string | undefined {
  const record = state.storages.get(what);
  const finding = record?.machines[machine];
  const where = state.machines.get(machine)?.address ?? machine;
  // Without a mark systemd on that machine could not notice that the directory is another one.
  if (finding === undefined && isAgreed(record) && (record.mark === null || mayBeMounted))
    return textsOf(state).storageUnchecked(what, where);
  if (record === undefined || finding === undefined || finding === "same") return undefined;
  if (finding === "missing") return `${what} is missing on ${where}: mount the storage there`;
  const [one] = machinesWith(state, record);
  if (one !== undefined) return textsOf(state).storageDiffers(what, one, where);
  const word = record.mark === null ? "" : textsOf(state).storageOverride(what, record.mark);
  return textsOf(state).storageChanged(what, where, word);
}

const machinesWith = ({ machines }: ClusterState, record: StorageRecord): string[] =>
  Object.entries(record.machines).flatMap(([id, finding]) =>
    finding === "same" ? [machines.get(id)?.address ?? id] : [],
  );
