import type { UnitRecord } from "../../../core/cluster/state.ts";
import type { View } from "../../../core/schedule/view.ts";
import { type Attachment, fileMode } from "../../../core/unit/attachment.ts";
import type { DatasetPaths } from "../state/datasets.ts";

/** The public keys with which a standby lets one dataset replicate. */
export interface Grant {
  /** The dataset's service. */
  readonly unit: string;
  readonly paths: DatasetPaths;
  readonly keys: readonly string[];
}

/** How long a replaced key stays valid, in milliseconds: its successor must reach the service's machine first. */
export const OVERLAP_MS = 10_000;

/** The service whose key this backup or restore unit asks for. */
function keyOwnerOf({ catalog }: View, name: string): string | undefined {
  const { wantsReplicationKey, restores, backup } = catalog.get(name)?.flotilla ?? {};
  return wantsReplicationKey ? (restores ?? backup?.of) : undefined;
}

export const needsKey = (view: View, unit: string): boolean =>
  view.state.units.has(unit) && view.catalog.group(unit).some((name) => keyOwnerOf(view, name) === unit);

/** Adds the dataset's private key to the files of a unit that asks for it. */
export function withReplicationKey(view: View, record: UnitRecord): UnitRecord {
  const keys = view.state.newestData.get(keyOwnerOf(view, record.name) ?? "")?.keys;
  if (!keys) return record;
  const key: Attachment = {
    kind: "file",
    name: "replication.key",
    text: keys.current.private,
    mode: fileMode,
    isSecret: true,
  };
  return {
    ...record,
    files: [...(record.files ?? []), key],
    filesVersion: Math.max(record.filesVersion ?? 0, keys.version),
  };
}

/** The grants that `machine` must have at `wallMs`. It must have no others. */
export function grantsOn(view: View, machine: string, wallMs: number): Grant[] {
  return [...view.state.newestData].flatMap(([unit, { keys, paths, copy, fallback }]) => {
    const isStandby = copy?.machine === machine || fallback?.copy.machine === machine;
    if (!keys || !paths || !isStandby || !needsKey(view, unit)) return [];
    const former = keys.former !== undefined && wallMs < keys.since + OVERLAP_MS ? [keys.former] : [];
    return [{ unit, paths, keys: [keys.current.public, keys.next.public, ...former] }];
  });
}
