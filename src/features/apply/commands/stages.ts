// Orders the changes of a plan. The units of one group change together in a step, and steps that do not depend on each
// other form a stage. execute.ts runs the stages one after another.

import { unitsInParts } from "../../../api/contract/parts.ts";
import { submissionOf } from "../../../cli/units/resolve.ts";
import { isRestartedByRelease } from "../../../cli/units/verdict.ts";
import { type Catalog, closureOf, createCatalog } from "../../../core/schedule/catalog.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import type { Unit } from "../../../core/unit/unit.ts";
import { type Change, needsOf } from "./plan.ts";

export const nameOf = ({ name }: { readonly name: string }): string => name;

/** The changes of one group: they are on one machine, and pass or fail together. */
export interface Step {
  readonly changes: readonly Change[];
  /** Units that change earlier. If one of them fails, this step is skipped. */
  readonly after: readonly string[];
  /** The changes that the members roll out. The others follow once the rollout has succeeded. */
  readonly rolled: readonly Change[];
}

/** Steps that do not wait for each other. */
export type Stage = readonly Step[];

/** Whether the change restarts a running unit. */
export const needsVerification = ({ contents, known, desired, isLive }: Change): boolean =>
  contents === "changed" && !isLive && known?.desired === "launched" && desired === "launched";

/** Whether the change restarts a unit that systemd has started. Such a release is not rolled back. */
export const replacesProcess = ({ contents, known, desired, isLive }: Change): boolean =>
  contents === "changed" &&
  !isLive &&
  desired === "loaded" &&
  known !== undefined &&
  isRestartedByRelease(known);

/**
 * Orders the changes, dependencies first. Running instances of a template change one at a time, so that the others keep
 * serving. With `canRoll` the members do that; otherwise each instance gets its own stage.
 */
export function stagesOf(
  changes: readonly Change[],
  units: readonly Unit[],
  canRoll = true,
): readonly Stage[] {
  const catalog = createCatalog();
  for (const unit of units) catalog.set(unit);

  const byName = new Map(changes.map((change) => [change.name, change]));
  const { groupOf, rolled } = groupChanges(changes, catalog, canRoll);
  const groups = new Map<string, Change[]>();

  for (const change of changes) {
    const key = groupOf(change.name);
    groups.set(key, [...(groups.get(key) ?? []), change]);
  }

  // The cluster refuses a host name that the proxy's certificate lacks, so a new certificate has to come first.
  const certified = changes
    .map(({ name }) => name)
    .filter((name) => catalog.get(name)?.flotilla.proxy?.certificate);

  const proxiesOf = (name: string): string[] =>
    catalog.get(name)?.flotilla.routes.some(({ isSecure }) => isSecure) ? certified : [];

  const isNewInProject = (name: string): boolean =>
    byName.get(name)?.contents === "new" && !!catalog.get(name)?.compose;

  const neededBy = (key: string): string[] =>
    (groups.get(key) ?? [])
      .flatMap(({ name }) => [...closureOf(name, needsOf(catalog)), ...proxiesOf(name)])
      .filter((name) => byName.has(name) && groupOf(name) !== key);

  const orderedBefore = (key: string): Change[] =>
    (groups.get(key) ?? [])
      .flatMap((change) => predecessorsOf(change, catalog, byName))
      .filter(({ name }) => groupOf(name) !== key);

  const earlierGroups = new Map(
    [...groups.keys()].map((key) => [
      key,
      [...neededBy(key), ...orderedBefore(key).map(nameOf)].map(groupOf),
    ]),
  );

  /** The stage of each group that has one so far. */
  const levels = new Map<string, number>();

  /** For each template, its instances in the step that was added last. If web@1 is in stage 0, web@2 goes into stage 1. */
  const turns = new Map<string, readonly string[]>();
  const stages: Step[][] = [];

  /**
   * Returns the stage of a group. The first call also adds the group's step to `stages`, after those of the groups that it needs:
   * if `web` needs `db`, and both change, then `db` gets stage 0 and `web` stage 1.
   */
  const levelOf = (key: string): number => {
    const known = levels.get(key);
    if (known !== undefined) return known;

    // In a dependency cycle, the recursion returns to this group, and ends here.
    levels.set(key, 0);

    const grouped = groups.get(key) ?? [];
    const needed = neededBy(key);
    const own = grouped.filter((change) => rolled.has(change));

    // The services of a new Compose project share one stage. The cluster starts them in order, and continues to do so if
    // the user interrupts a first start that takes minutes.
    const isFirstStart = (name: string): boolean => [name, ...grouped.map(nameOf)].every(isNewInProject);

    // The number of stages between `name` and this group: usually 1. It is also 0 between a migration and the rollout that
    // follows it. The cluster itself waits for the migration, so Ctrl-C cannot leave the old program on the new schema.
    const gapAfter = (name: string): number =>
      Number(!isFirstStart(name) && (own.length === 0 || !catalog.get(name)?.runsOnce));

    const levelAfter = (names: readonly string[]) =>
      Math.max(0, ...names.map((name) => levelOf(groupOf(name)) + gapAfter(name)));

    // The cluster orders the units that one request starts. A restart has a request of its own, and so needs a later stage.
    // Order yields to needs, so a cycle is ignored.
    const instances = grouped.filter(needsVerification);
    const levelsInOrder = orderedBefore(key)
      .filter(({ name }) => !closureOf(groupOf(name), (one) => earlierGroups.get(one) ?? []).includes(key))
      .map((first) => levelOf(groupOf(first.name)) + Number(instances.length > 0 || rolled.has(first)));

    // This comes before `turns` is read, because a dependency may be an instance of the same template, and take its turn.
    const leastLevel = Math.max(levelAfter(needed), ...levelsInOrder);

    const templates = new Set(instances.flatMap(({ name }) => parseUnitName(name).template ?? []));
    const former = [...templates].flatMap((template) => turns.get(template) ?? []);
    const level = Math.max(leastLevel, levelAfter(former));

    for (const template of templates) {
      turns.set(
        template,
        instances.map(({ name }) => name),
      );
    }

    levels.set(key, level);
    (stages[level] ??= []).push({ changes: grouped, after: [...needed, ...former], rolled: own });
    return level;
  };

  for (const key of groups.keys()) levelOf(key);

  // A dependency cycle may leave a level empty.
  return stages.filter((stage) => stage !== undefined);
}

const isStarted = (change: Change): boolean =>
  needsVerification(change) ||
  (change.desired === "launched" && (change.known?.desired !== "launched" || change.isRetried === true));

/** The changes that start a unit which After= or Before= in [Unit] orders before this one, unless they are on different machines. */
function predecessorsOf(change: Change, catalog: Catalog, byName: ReadonlyMap<string, Change>): Change[] {
  const machine = change.known?.machine?.id;

  return [...(isStarted(change) ? catalog.predecessors(change.name) : [])]
    .flatMap((name) => byName.get(name) ?? [])
    .filter((first) => isStarted(first) && (!machine || (first.known?.machine?.id ?? machine) === machine));
}

/** Finds the step of each unit. A rollout joins a template with its instances and with the groups of the running instances. */
function groupChanges(
  changes: readonly Change[],
  catalog: Catalog,
  canRoll: boolean,
): { groupOf(name: string): string; readonly rolled: ReadonlySet<Change> } {
  // The members change the instances of a replica set in their own order.
  const ownGroupOf = (name: string): string =>
    catalog.get(name)?.flotilla.primary?.template ?? catalog.group(name)[0] ?? name;

  const releaseOf = ({ name }: Change): string => parseUnitName(name).template ?? name;

  const isRolling = (change: Change): boolean => {
    const { name, local, known } = change;
    const isGlobalService =
      known?.isGlobal && local.unit.fleet.isGlobal && name.endsWith(".service") && !known.runsOnce;
    return canRoll && needsVerification(change) && (isGlobalService || releaseOf(change) !== name);
  };

  const joined = new Map<string, string>();
  const rootOf = (key: string): string => (joined.has(key) ? rootOf(joined.get(key) ?? "") : key);
  const rolling = changes.filter(isRolling);

  const [releases, running] = [
    new Set(rolling.map(releaseOf)),
    new Set(rolling.map(({ name }) => ownGroupOf(name))),
  ];

  const released = changes.filter((change) => releases.has(releaseOf(change)));
  for (const change of released) {
    const [group, release] = [rootOf(ownGroupOf(change.name)), rootOf(releaseOf(change))];
    if (group !== release) joined.set(group, release);
  }

  const rolled = [
    ...released.filter(({ contents }) => contents !== "new"),
    ...changes.filter(({ name }) => running.has(ownGroupOf(name))),
  ].filter(({ contents }) => contents !== "same");

  // A rollout begins with one request.
  if (unitsInParts([...new Set(rolled)].map(submissionOf)).length > 1) {
    return groupChanges(changes, catalog, false);
  }

  return { groupOf: (name) => rootOf(ownGroupOf(name)), rolled: new Set(rolled) };
}

/** Maps each unit that failed, or was skipped because of a failure, to the failed unit. */
export function causesOf(failed: readonly string[], stages: readonly Stage[]): ReadonlyMap<string, string> {
  const causes = new Map<string, string>();
  for (const { changes, after } of stages.flat()) {
    const cause = after.map((name) => causes.get(name)).find((name) => name !== undefined);
    for (const { name } of changes) {
      const own = cause ?? (failed.includes(name) ? name : undefined);
      if (own !== undefined) causes.set(name, own);
    }
  }

  return causes;
}
