// A restore point is what `flotillactl rollback --data` returns to: a snapshot of a dataset from the start of a
// release, with the definitions that its units had then. This file keeps them in the replicated state. The definitions
// are shared with the units' revisions (revisions.ts).

import { type ApplyContext, done, refused } from "../../../core/cluster/command.ts";
import type { Answer, ClusterState, UnitRecord } from "../../../core/cluster/state.ts";
import { type PinnedSnapshot, pinsOf } from "../../datasets/state/pins.ts";
import { FORMER_CHARACTERS_MAX, keyOf, REVISIONS_MAX, share, unshare } from "./revisions.ts";

declare module "../../../core/cluster/state.ts" {
  interface ClusterState {
    /** By the service that owns the dataset, oldest first. */
    readonly restorePoints: Map<string, readonly RestorePoint[]>;
  }

  interface UnitRecord {
    /** The release whose rollback with data has left this unit stopped. Present until the unit is started or changed. */
    readonly unfinishedRollback?: number;
  }
}

/** A dataset and the units that use it, as they were when a release began. */
export interface RestorePoint {
  /** The same for all datasets of one release. Later releases have higher numbers. */
  readonly release: number;
  /** Null if none could be taken. The point then keeps a rollback from going back further than the user expects. */
  readonly snapshot: PinnedSnapshot | null;
  /** It had a snapshot, of which no copy remains. */
  readonly isDeleted?: true;
  readonly units: readonly RecordedUnit[];
}

export interface RecordedUnit {
  readonly name: string;
  /** The key of its definition in `formerContents`. Null if the release adds the unit, or if it was destroyed since. */
  readonly contents: string | null;
  readonly isLaunched: boolean;
}

interface BeginRelease {
  readonly datasets: readonly {
    readonly service: string;
    readonly snapshot: PinnedSnapshot | null;
    readonly units: readonly string[];
    /** The last point stands for this release too, and gains the units that it lacks. */
    readonly isKept: boolean;
  }[];
}

export const pointsOf = (state: ClusterState, service: string): readonly RestorePoint[] =>
  state.restorePoints.get(service) ?? [];

export function recordRestorePoints(ctx: ApplyContext, { datasets }: BeginRelease): Answer {
  const { state } = ctx;
  if (datasets.some(({ service }) => !state.units.has(service))) {
    return refused("stale-decision", "a service was destroyed during its snapshot");
  }

  const release = ++state.generation;
  for (const { service, snapshot, units: names, isKept } of datasets) {
    const earlier = [...pointsOf(state, service)];
    const inherited = (isKept && earlier.pop()?.units) || [];
    const lacking = names.filter((name) => !inherited.some((unit) => unit.name === name));
    const units = [...inherited, ...lacking.map((name) => recordUnit(state, name))];

    // Repeated attempts at one release must not displace the points of earlier revisions.
    const isSuperseded = (point: RestorePoint): boolean =>
      (snapshot !== null || point.snapshot === null) && JSON.stringify(point.units) === JSON.stringify(units);

    const kept = earlier.filter((point) => !isSuperseded(point));
    for (const point of earlier.filter(isSuperseded)) unshareAll(state, point.units);

    while (
      kept.length >= REVISIONS_MAX - 1 ||
      (kept.length > 0 && state.formerCharacters > FORMER_CHARACTERS_MAX)
    ) {
      unshareAll(state, kept.shift()?.units ?? []);
    }

    const points = [...kept, { release, snapshot, units }];
    state.restorePoints.set(service, points);

    const pins = points.flatMap((point) => point.snapshot ?? []);
    for (const { by } of [...pinsOf(state, service), ...pins]) ctx.changes.units.add(by);
    state.pinnedSnapshots.set(service, pins);
  }

  return done();
}

export function replaceSnapshot(
  { state }: ApplyContext,
  service: string,
  id: string,
  snapshot: PinnedSnapshot | null,
): void {
  const replace = (point: RestorePoint): RestorePoint =>
    point.snapshot?.id === id ? { ...point, snapshot, ...(!snapshot && { isDeleted: true }) } : point;

  state.restorePoints.set(service, pointsOf(state, service).map(replace));
}

interface UnfinishedRollback {
  readonly release: number;
  readonly units: readonly string[];
}

export function recordUnfinishedRollback(
  { state, changes }: ApplyContext,
  { release, units }: UnfinishedRollback,
): Answer {
  for (const name of units) {
    const record = state.units.get(name);
    if (!record || record.desired === "launched") continue;

    state.units.set(name, { ...record, unfinishedRollback: release });
    changes.units.add(name);
  }

  return done();
}

function recordUnit(state: ClusterState, name: string): RecordedUnit {
  const record = state.units.get(name);
  return { name, contents: record ? share(state, record) : null, isLaunched: record?.desired === "launched" };
}

function unshareAll(state: ClusterState, units: readonly RecordedUnit[]): void {
  for (const { contents } of units) if (contents !== null) unshare(state, contents);
}

/** Definitions can contain secrets, which must not outlive their unit. */
export function forgetInRestorePoints(state: ClusterState, unit: string): void {
  for (const { units } of pointsOf(state, unit)) unshareAll(state, units);
  state.restorePoints.delete(unit);
  state.pinnedSnapshots.delete(unit);

  const forget = (recorded: RecordedUnit): RecordedUnit => {
    if (recorded.name !== unit) return recorded;
    unshareAll(state, [recorded]);
    return { ...recorded, contents: null };
  };

  for (const [service, points] of state.restorePoints) {
    state.restorePoints.set(
      service,
      points.map((point) => ({ ...point, units: point.units.map(forget) })),
    );
  }
}

/** Whether the last release began with a snapshot while the unit had its present definition. */
export function hasRestorePoint(state: ClusterState, record: UnitRecord): boolean {
  const isPresent = ({ name, contents }: RecordedUnit): boolean =>
    name === record.name && contents === keyOf(record);

  return [...state.restorePoints.values()]
    .map((points) => points.at(-1))
    .some((last) => last?.snapshot && last.units.some(isPresent));
}
