// The placement rules for storage. A unit may run only on a machine that has the directory behind its bind mount, and
// its first placement waits until the machines have been compared and a new volume has been created. `judgeStorage`
// makes that comparison from what controller/storages.ts has observed.

import type { Verdict } from "../../core/leader/queue.ts";
import { closureOf } from "../../core/schedule/catalog.ts";
import { localData } from "../../core/schedule/exclusive.ts";
import type { DecisionHooks } from "../../core/schedule/hooks.ts";
import type { Refusal, Refuse } from "../../core/schedule/refusal.ts";
import { placementRefusals, schedule } from "../../core/schedule/schedule.ts";
import type { View } from "../../core/schedule/view.ts";
import { isBind } from "../../core/unit/mount.ts";
import type { Unit } from "../../core/unit/unit.ts";
import type { Driver } from "./options.ts";
import type { StorageObservation } from "./scripts/shared-directories.ts";
import { blockingDetachment, isNewVolume, volumeOf } from "./state/ownership.ts";
import type { Finding } from "./state/shared-directories.ts";
import { isAgreed, type StorageRecord, storageProblem } from "./state/shared-directories.ts";

/** The constraint that a refusal names while storage is being compared or created. */
export const storageConstraint = "storage";

/** The source of a bind mount, if it can be compared between machines. A specifier such as `%H` makes it differ on purpose. */
export function boundBy(unit: Unit | undefined): string | undefined {
  if (!unit?.mount || unit.isTemplate || !isBind(unit.mount)) return undefined;
  const { what } = unit.mount;
  return what.startsWith("/") && !what.includes("%") ? what : undefined;
}

/**
 * Whether all machines must have the same storage behind a mount, because a unit that uses it may start on another machine.
 * A global unit never moves, so each machine may have its own storage.
 */
export const hasToBeShared = ({ catalog }: View, mount: string): boolean =>
  catalog.get(mount)?.volume?.access === "shared" &&
  closureOf(mount, catalog.requirers).some((user) => !catalog.globals.has(user));

/** The bind mounts that a unit needs, itself included. */
export const bindsBelow = (
  { catalog }: Pick<View, "catalog">,
  unit: string,
): { mount: string; what: string }[] =>
  closureOf(unit, catalog.requirements).flatMap((mount) => {
    const what = boundBy(catalog.get(mount));
    return what === undefined ? [] : [{ mount, what }];
  });

/** The mount whose volume a driver attaches. */
export const mountOfVolume = ({ state, catalog }: View, volume: string): string | undefined =>
  [...state.units.keys()].find((name) => catalog.get(name)?.volume?.driver?.volume === volume);

interface NewVolume {
  readonly driver: Driver;
  readonly sizeBytes: number;
}

/** The volume of a mount, if it is still to be created. */
function newVolumeOf({ state, catalog }: View, mount: string): NewVolume | undefined {
  const { driver, sizeBytes } = catalog.get(mount)?.volume ?? {};
  return driver && sizeBytes && isNewVolume(state, driver.volume) ? { driver, sizeBytes } : undefined;
}

/** The machine that would get the mount creates its volume, because an EBS volume belongs to that machine's zone. */
export function decideCreation(view: View, mount: string): Verdict<NewVolume & { readonly machine: string }> {
  const volume = newVolumeOf(view, mount);
  if (!volume) return {};

  const choice = schedule(view, mount, placementRefusals);
  const isChosen = choice.kind === "place" && choice.decision.units.some(({ unit }) => unit === mount);
  const machine = isChosen ? choice.decision.machine : view.state.placements.get(mount)?.machine;
  return machine === undefined ? {} : { task: { ...volume, machine } };
}

function awaitedCreation(view: View, units: readonly string[]): Refusal | undefined {
  const [volume] = units.flatMap((unit) => newVolumeOf(view, unit)?.driver.volume ?? []);
  if (volume === undefined) return undefined;

  const { problem } = volumeOf(view.state, volume);
  return problem
    ? { machine: null, constraint: "VolumeSize=", message: `${problem.code}: ${problem.message}` }
    : { machine: null, constraint: storageConstraint, message: `creating volume ${volume}` };
}

/** Why a machine does not have the storage that a unit needs; undefined: no reason is known. */
function lacksStorage(view: View, unit: string, machine: string): string | undefined {
  if (view.state.storages.size === 0) return undefined;

  for (const { mount, what } of bindsBelow(view, unit)) {
    // systemd checks the mark only before it mounts, and a global mount may be older than the mark.
    const problem = storageProblem(view.state, what, machine, view.catalog.globals.has(mount));
    if (problem !== undefined) return problem;
  }

  return undefined;
}

/** Why a unit must leave a machine. A unit that already uses a different directory keeps running. */
function lostStorage(view: View, unit: string, machine: string): string | undefined {
  const { storages } = view.state;
  if (storages.size === 0) return undefined;

  const lost = bindsBelow(view, unit).find(({ what }) =>
    ["other", "missing"].includes(storages.get(what)?.machines[machine] ?? ""),
  );
  return lost && storageProblem(view.state, lost.what, machine);
}

/** A path that one of these units needs, if it is not known yet whether the machines share it. */
const unprovenStorage = (view: View, units: readonly string[]): string | undefined =>
  view.catalog.globals.size === 0
    ? undefined
    : units
        .flatMap((unit) => bindsBelow(view, unit))
        .find(({ mount, what }) => hasToBeShared(view, mount) && !isAgreed(view.state.storages.get(what)))
        ?.what;

/**
 * Makes systemd check that the source exists, because it would otherwise create an empty directory. The mark is checked at
 * the source and before mounting, so that PID 1 never waits for a server on behalf of a running unit.
 */
export function storageAsserts({ state, catalog }: View, mount: string): string[] {
  const unit = catalog.get(mount);
  if (!unit?.mount || !isBind(unit.mount)) return [];

  const { what } = unit.mount;
  const mark = state.storages.get(what)?.mark ?? null;
  return [`AssertPathExists=${what}${mark === null ? "" : `/${mark}`}`];
}

/** Access=local: units cannot run on a machine that does not have their data. */
function refuseByLocalData(view: View, units: readonly string[], on: string, refuse: Refuse): void {
  for (const { mount, machine } of localData(view, units)) {
    if (machine === on) continue;

    const where = view.state.machines.get(machine)?.address ?? "no longer in the cluster";
    refuse(
      "Access=",
      `${mount} has local data on machine ${machine} (${where}); to start without the data, destroy the unit and submit it again`,
    );
  }
}

/** What each machine has at one path, all observed within the same second. */
export type Observations = ReadonlyMap<string, StorageObservation>;
type Present = Extract<StorageObservation, { kind: "there" }>;

/**
 * The machine whose storage becomes the reference. Storage that is in use is preferred, then storage that most machines
 * share, then storage that is not on a local disk. Undefined if no machine has the path.
 */
export function referenceOf(
  observations: Observations,
  isNeeded: (machine: string) => boolean,
): string | undefined {
  const [first] = presentIn(observations).sort(
    ([a, one], [b, other]) =>
      Number(other.isMounted && isNeeded(b)) - Number(one.isMounted && isNeeded(a)) ||
      countAlike(other, observations) - countAlike(one, observations) ||
      Number(one.isOwn) - Number(other.isOwn) ||
      Number(other.isMounted) - Number(one.isMounted) ||
      (a < b ? -1 : 1),
  );

  return first?.[0];
}

/**
 * Updates the record with these observations, which must cover all machines if there is no mark. Other machines keep their
 * last result.
 */
export function judgeStorage(record: StorageRecord, observations: Observations): StorageRecord {
  const known = record.machines;
  const witnesses = presentIn(observations).filter(
    ([id, seen]) => known[id] === "same" && seen.inode === record.inode,
  );

  const isSame = (seen: StorageObservation): seen is Present => {
    if (seen.kind === "missing") return false;
    return record.mark === null ? witnesses.some(([, other]) => isAlike(seen, other)) : seen.isMarked;
  };

  // A local disk cannot be shared, so the other machines have copies of the directory.
  const owners = [...observations].flatMap(([id, seen]) => (isSame(seen) && seen.isOwn ? [id] : [])).sort();
  const owner = owners.find((id) => known[id] === "same") ?? owners[0];

  const judge = (id: string, seen: StorageObservation): Finding => {
    if (seen.kind === "missing") return "missing";
    if (isSame(seen) && (!seen.isOwn || id === owner)) return "same";
    return seen.isMounted ? "apart" : "other";
  };

  const found = Object.fromEntries([...observations].map(([id, seen]) => [id, judge(id, seen)]));
  return { ...record, machines: { ...known, ...found } };
}

const isAlike = (one: Present, other: Present): boolean =>
  one.inode === other.inode && one.changedAt === other.changedAt;

const countAlike = (seen: Present, observations: Observations): number =>
  presentIn(observations).filter(([, other]) => isAlike(seen, other)).length;

/** Whether a directory is on a machine's own disk, has no mark, and is seen by no other machine. */
export const isMerelyLocal = (seen: StorageObservation | undefined, observations: Observations): boolean =>
  seen?.kind === "there" && seen.isOwn && !seen.found && countAlike(seen, observations) === 1;

const presentIn = (observations: Observations): [string, Present][] =>
  [...observations].flatMap(([id, seen]) => (seen.kind === "there" ? [[id, seen] as [string, Present]] : []));

export const hooks: DecisionHooks = {
  resourcesOf: ({ volume }) => volume?.resources,
  isLocalMount: ({ volume }) => volume?.access === "local",
  checkUnit: (view, name, machine, refuse) => {
    const leaving = blockingDetachment(view.state, name, machine);
    if (leaving) {
      refuse("Driver=", `machine ${leaving.by} is still detaching the unit's volume from this machine`);
    }

    const lacking = lacksStorage(view, name, machine);
    if (lacking !== undefined) refuse("What=", lacking);
  },
  checkGroup: refuseByLocalData,
  // The first placement waits until the machines have been compared, and new volumes created.
  delayPlacement: (view, units) => {
    const what = unprovenStorage(view, units);
    if (what === undefined) return awaitedCreation(view, units);

    const message = `verifying that ${what} is shared by all machines`;
    return { machine: null, constraint: storageConstraint, message };
  },
  lastingConstraint: {
    appliesTo: ({ name }, catalog) => bindsBelow({ catalog }, name).length > 0,
    whyViolated: lostStorage,
  },
};
