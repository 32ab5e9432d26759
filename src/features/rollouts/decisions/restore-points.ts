// A release may migrate a database, after which the old definitions no longer work with it. A restore point is a
// snapshot from the start of a release, together with the definitions of that time. This file decides which datasets a
// release needs one for, and plans the return to one.

import type { ClusterState, Definition } from "../../../core/cluster/state.ts";
import { isSameDefinition } from "../../../core/cluster/state.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { isPart } from "../../../core/unit/unit.ts";
import { FlotillaError } from "../../../util/error.ts";
import { projectOf } from "../../containers/options/compose.ts";
import { backupRolesOf, requiredRestoreUnitOf, specOf } from "../../datasets/decisions/spec.ts";
import { isDerived } from "../../datasets/options/data.ts";
import type { PinnedSnapshot } from "../../datasets/state/pins.ts";
import { hasRestorePoint, pointsOf, type RecordedUnit, type RestorePoint } from "../state/restore-points.ts";
import { keyOf, revisionNotFound, revisionsOf } from "../state/revisions.ts";
import { isUnderWay } from "../state/rollouts.ts";

/** A unit that a release adds or changes. The cluster does not have its new definition yet. */
export interface ReleasedUnit {
  readonly name: string;
  /** The units whose data it may change. */
  readonly uses: readonly string[];
}

/** The services whose datasets a release may change, each with the units that return together with its data. */
export function datasetsOfRelease(
  { state, catalog }: View,
  released: readonly ReleasedUnit[],
): Map<string, string[]> {
  const isCode = (name: string): boolean => {
    const { backup, restores } = catalog.get(name)?.flotilla ?? {};
    return !isPart(name) && !isDerived(name) && !backup && !restores;
  };

  const projectOfUnit = (name: string): string | undefined => {
    const unit = catalog.get(name);
    return unit && projectOf(unit);
  };

  const found = new Map<string, string[]>();
  for (const service of state.newestData.keys()) {
    if (
      !state.units.has(service) ||
      !requiredRestoreUnitOf(catalog, service) ||
      !specOf(catalog, service).backupUnit
    ) {
      continue;
    }

    // A project's replicas are outside its group, and a project that only shares a network with it is inside.
    const project = projectOfUnit(service);
    const candidates = project === undefined ? catalog.group(service) : [...state.units.keys()];
    const own = candidates.filter((name) => projectOfUnit(name) === project);
    const units = new Set([...own, ...closureOf(service, catalog.requirers)].filter(isCode));

    for (let size = 0; size < units.size;) {
      size = units.size;
      for (const { name, uses } of released) {
        if (isCode(name) && uses.some((used) => units.has(used))) units.add(name);
      }
    }

    if (!released.some(({ name }) => units.has(name))) continue;
    found.set(service, [...units].sort());
  }

  return found;
}

/** Whether the last release is still unverified, or has left a unit down. Its snapshot is then better than a new one. */
export function isReleaseUnfinished(
  state: ClusterState,
  service: string,
  isDown: (unit: string) => boolean,
): boolean {
  const last = pointsOf(state, service).at(-1);
  if (!last?.snapshot) return false;

  return last.units.some(({ name, contents }) => {
    const record = state.units.get(name);
    if (record?.trial) return keyOf(record.trial.former) === contents;
    if (record?.migratedBy) return isDown(name);
    return record?.undone && isDown(name) && hasRestorePoint(state, record);
  });
}

export interface DataRollback {
  readonly release: number;
  readonly snapshots: readonly (PinnedSnapshot & { readonly unit: string })[];
  /** The definitions that differ from the present ones. */
  readonly definitions: ReadonlyMap<string, Definition>;
  readonly stop: readonly string[];
  readonly start: readonly string[];
  /** Launched units that did not exist at that point. */
  readonly added: readonly string[];
  /** Units that ran at that point, and were destroyed since. */
  readonly destroyed: readonly string[];
}

/**
 * Plans the return to the start of a unit's last release, or of the last one that began with this revision.
 * @throws FlotillaError `unit-not-found`, `revision-not-found`, `backup-no-snapshot`, `rollout-under-way`
 */
export function planDataRollback(
  view: View,
  unit: string,
  revision: number | undefined,
  release: number = findRelease(view.state, unit, revision),
): DataRollback {
  const { state } = view;
  const snapshots: DataRollback["snapshots"][number][] = [];
  const recorded = new Map<string, RecordedUnit>();

  for (const [service, points] of state.restorePoints) {
    const point = points.find(
      (one) => one.release === release && one.units.some(({ name }) => name === unit),
    );
    if (!point) continue;
    if (point.isDeleted) {
      throw noSnapshot(`the snapshot of ${service} from before that release has been deleted`, service);
    }

    if (!point.snapshot) {
      throw noSnapshot(`no snapshot of ${service} could be taken before that release`, service);
    }

    snapshots.push({ ...point.snapshot, unit: service });

    // A later release may have involved further units.
    for (const one of points.slice(points.indexOf(point)).flatMap(({ units }) => units)) {
      if (!recorded.has(one.name)) recorded.set(one.name, one);
    }
  }

  if (snapshots.length === 0) {
    throw noSnapshot(
      `no snapshot is kept with ${revision === undefined ? "a revision" : `revision ${revision}`} of ${unit}`,
      unit,
    );
  }

  refuseRollouts(state, recorded);

  const definitions = new Map<string, Definition>();
  const stop = new Set(snapshots.flatMap(({ by }) => backupRolesOf(view, by).launched));
  const added: string[] = [];

  for (const [name, record] of state.units) {
    const [own, template] = [recorded.get(name), recorded.get(parseUnitName(name).template ?? "")];
    if (!own && !template) continue;

    // An instance that was added since follows its template.
    const former = state.formerContents.get(own?.contents ?? template?.contents ?? "");
    if (former && !isSameDefinition(former, record)) definitions.set(name, former);
    if (record.desired !== "launched") continue;

    stop.add(name);
    if (!former) added.push(name);
  }

  const launched = [...recorded.values()].filter(({ isLaunched }) => isLaunched).map(({ name }) => name);
  const start = [...new Set([...stop, ...launched])].filter(
    (name) => state.units.has(name) && !added.includes(name),
  );

  const services = snapshots.map((snapshot) => snapshot.unit);
  return {
    release,
    snapshots,
    definitions,
    stop: [...new Set([...services, ...stop])],
    start: start.length > 0 ? start : services,
    added,
    destroyed: launched.filter((name) => !state.units.has(name)),
  };
}

/** Returns 0 if there is none. */
function findRelease(state: ClusterState, unit: string, revision: number | undefined): number {
  const record = state.units.get(unit);
  if (!record) throw new FlotillaError("unit-not-found", `no such unit: ${unit}`);

  const revisions = revisionsOf(state, record);
  const wanted = revisions.find(({ number }) => number === revision);

  // The first attempt may have given the revision another number.
  const isRenumbered = revision === undefined || revisions.some(({ number }) => number > revision);
  if (!wanted && isRenumbered && record.unfinishedRollback !== undefined) return record.unfinishedRollback;
  if (revision !== undefined && !wanted) throw revisionNotFound(unit, revision, revisions);

  const matches = ({ units, snapshot }: RestorePoint): boolean =>
    units.some(
      ({ name, contents }) => name === unit && (!wanted || (snapshot && contents === keyOf(wanted.contents))),
    );

  return Math.max(
    0,
    ...[...state.restorePoints.values()]
      .flat()
      .filter(matches)
      .map(({ release }) => release),
  );
}

function refuseRollouts({ rollouts }: ClusterState, recorded: ReadonlyMap<string, RecordedUnit>): void {
  for (const rollout of rollouts.values()) {
    if (isUnderWay(rollout) && rollout.units.some((name) => recorded.has(name))) {
      throw new FlotillaError("rollout-under-way", `the rollout of ${rollout.name} is still in progress`, {
        hint: `run flotillactl rollout cancel ${rollout.name}, and repeat the command`,
      });
    }
  }
}

const noSnapshot = (message: string, unit: string): FlotillaError =>
  new FlotillaError("backup-no-snapshot", message, {
    hint: `nothing was changed; roll back without --data, and restore a snapshot from flotillactl backup list ${unit}`,
  });
