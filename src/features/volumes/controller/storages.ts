// A service that fails over must find the same files behind its bind mount on the next machine. This controller asks
// the machines what they have at each bound path, and has a marker file written into storage that is new.
// ../decisions.ts compares the answers, and ../state/shared-directories.ts records the result.

import { isDeepStrictEqual } from "node:util";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { proposeUntilTaken, resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { ObservedUnits } from "../../../core/reconcile/observed-units.ts";
import { closureOf } from "../../../core/schedule/catalog.ts";
import { admits } from "../../../core/schedule/fleet-rules.ts";
import type { View } from "../../../core/schedule/view.ts";
import { nextMachineOf } from "../../../core/schedule/wanted.ts";
import { sleep } from "../../../util/clock.ts";
import {
  bindsBelow,
  boundBy,
  hasToBeShared,
  isMerelyLocal,
  judgeStorage,
  type Observations,
  referenceOf,
} from "../decisions.ts";
import { markPrefix, type StorageObservation, type StorageQuestion } from "../scripts/shared-directories.ts";
import { isAgreed, type StorageRecord } from "../state/shared-directories.ts";

/** How often, and how far apart in milliseconds, a new mark is looked for: an NFS client may remember that it was missing. */
const MARK_TRIES = 5;
const MARK_MS = 200;

/** How often, and how far apart in milliseconds, the first contact with machines is checked. */
const CONTACT_TRIES = 20;
const CONTACT_MS = 100;

/** Asks machines what they have at a path that these mounts bind. A storage that is used for the first time gets a mark. */
type StorageSurvey = (
  what: string,
  mounts: readonly string[],
  machines: readonly string[],
) => Promise<StorageRecord | undefined>;

function createStorageSurvey({ view, clock, random, controllers }: LeaderContext): StorageSurvey {
  /** The answers by machine, without machines that do not answer. */
  const ask = async (
    machines: readonly string[],
    question: StorageQuestion,
  ): Promise<Map<string, StorageObservation>> => {
    const answers = await Promise.all(
      machines.map((id) => controllers.get(id)?.link?.inspectStorage(question)),
    );
    return new Map(machines.flatMap((id, i) => (answers[i] ? [[id, answers[i]] as const] : [])));
  };

  const reached = (mounts: readonly string[]) =>
    machinesFor(view, mounts).filter((id) => controllers.get(id)?.units !== undefined);

  /** Asks again until every machine that sees the same directory sees its mark, too. */
  const awaitMark = async (
    mounts: readonly string[],
    question: StorageQuestion,
    inode: string,
  ): Promise<Observations> => {
    for (let tries = 1; ; tries++) {
      const observations = await ask(reached(mounts), question);
      const isSeen = [...observations.values()].every(
        (seen) => seen.kind === "missing" || seen.isMarked || seen.inode !== inode,
      );
      if (isSeen || tries === MARK_TRIES) return observations;

      await sleep(clock, MARK_MS);
    }
  };

  /** Waits for machines that this leader has not reached yet: one of them may have the storage. Dead ones are not waited for. */
  const firstContacts = async (mounts: readonly string[]): Promise<void> => {
    const isExpected = (id: string) => controllers.get(id)?.phase === "connecting";
    for (let tries = 0; tries < CONTACT_TRIES && machinesFor(view, mounts).some(isExpected); tries++) {
      await sleep(clock, CONTACT_MS);
    }
  };

  const begin = async (
    mounts: readonly string[],
    question: StorageQuestion,
  ): Promise<StorageRecord | undefined> => {
    await firstContacts(mounts);
    const observations = await ask(reached(mounts), question);
    const reference = referenceOf(observations, (id) => isNeededOn(view, mounts, id));
    const nothing = { mark: null, inode: null, machines: {} };

    if (reference === undefined) {
      return observations.size === 0 ? undefined : judgeStorage(nothing, observations);
    }

    const there = observations.get(reference);

    // A machine that has not answered may be the only one with the NAS.
    const isIncomplete = observations.size < machinesFor(view, mounts).length;
    if (isIncomplete && isMerelyLocal(there, observations) && !isNeededOn(view, mounts, reference)) {
      return undefined;
    }

    // The mark of another cluster or of an earlier mount is reused.
    const mark = (there?.kind === "there" && there.found) || newMark(random);
    const seen = (await ask([reference], { ...question, verb: "mark", mark })).get(reference);
    if (seen?.kind !== "there") return undefined;
    if (seen.isMarked) {
      return judgeStorage({ ...nothing, mark }, await awaitMark(mounts, { ...question, mark }, seen.inode));
    }

    const record = { mark: null, inode: seen.inode, machines: { [reference]: "same" } as const };
    return judgeStorage(record, await ask(reached(mounts), question));
  };

  /** Writes a removed mark again, on a machine where the storage is mounted: only there it is certainly the same one. */
  const restoreMark = async (
    record: StorageRecord,
    observations: Map<string, StorageObservation>,
    question: StorageQuestion,
  ) => {
    for (const [id, seen] of observations) {
      const isLost = seen.kind === "there" && seen.isMounted && !seen.isMarked;
      if (record.mark === null || !isLost || record.machines[id] !== "same") continue;
      for (const [, again] of await ask([id], { ...question, verb: "mark" })) observations.set(id, again);
    }
  };

  return async (what, mounts, machines) => {
    const known = view.state.storages.get(what);
    const wheres = mounts.flatMap((mount) => view.catalog.get(mount)?.mount?.where ?? []);
    const question = { verb: "look", what, mark: known?.mark ?? null, wheres } as const;

    if (!isAgreed(known) && mounts.some((mount) => hasToBeShared(view, mount))) {
      return begin(mounts, question);
    }

    const isCompared = isAgreed(known) && known.mark === null;
    const observations = await ask(isCompared ? reached(mounts) : machines, question);
    if (!isAgreed(known)) return onlyMissing(known, observations);

    await restoreMark(known, observations, question);
    return judgeStorage(among(known, machinesFor(view, mounts)), observations);
  };
}

/** A global mount is mounted on every machine, so only a placed unit shows which storage is in use. */
const isNeededOn = (view: View, mounts: readonly string[], machine: string): boolean =>
  mounts.some((mount) =>
    closureOf(mount, view.catalog.requirers).some((unit) => view.homeOf(unit) === machine),
  );

/** For a storage that need not be shared, it only matters which machines lack it. */
function onlyMissing(
  known: StorageRecord | undefined,
  observations: Observations,
): StorageRecord | undefined {
  const missing = [...observations].filter(([, { kind }]) => kind === "missing").map(([id]) => id);
  const before = Object.keys(known?.machines ?? {}).filter((id) => !observations.has(id));
  if (known === undefined && missing.length === 0) return undefined;

  const machines = Object.fromEntries([...before, ...missing].sort().map((id) => [id, "missing" as const]));
  return { mark: null, inode: null, machines };
}

const among = (record: StorageRecord, machines: readonly string[]): StorageRecord => ({
  ...record,
  machines: Object.fromEntries(Object.entries(record.machines).filter(([id]) => machines.includes(id))),
});

/** The machines on which one of these mounts may run. Only their storage matters. */
const machinesFor = ({ state, catalog }: View, mounts: readonly string[]): string[] =>
  [...state.machines.values()].flatMap((machine) => {
    const isEligible = (mount: string) => {
      const { fleet } = catalog.get(mount) ?? {};
      return fleet && admits(machine, fleet);
    };

    return mounts.some(isEligible) ? [machine.id] : [];
  });

const newMark = (random: () => number): string =>
  `${markPrefix}${Math.floor(random() * 2 ** 48)
    .toString(16)
    .padStart(12, "0")}`;

/**
 * Knows which machines have the storage that mounts bind, and whether it is the same one. Machines are asked when a mount is new,
 * when they are connected, and when a unit does not start. A machine that lacks the storage is asked again until it has it.
 */
export interface StorageWatch extends LeaderComponent {
  /** Asks all machines again for the storage that a unit needs. Resolves when the results are recorded, or cannot be. */
  renew(unit: string): Promise<void>;
}

/** Delays before a machine without the storage is asked again, in milliseconds: the first one, doubled up to the second one. */
const AGAIN_MS_FIRST = 2_000;
const AGAIN_MS_MAX = 30_000;

/** After a failure, or on a failover target, an older observation is repeated. */
const FRESH_MS = 1_000;

/** A path, and the machines that were asked. */
interface Watch {
  readonly what: string;
  readonly mounts: Set<string>;
  /** When each machine was last asked, and over which connection. */
  readonly inspected: Map<
    string,
    { readonly observedUnits: ObservedUnits | undefined; readonly atMs: number }
  >;
  /** Machines on which a unit that needs the path has failed since then. */
  readonly failed: Set<string>;
  /** Delay before machines without the storage are asked again. */
  delayMs: number;
  /** The last questions, until their results are recorded. */
  asking: Promise<void>;
}

export function createStorageWatch(context: LeaderContext): StorageWatch {
  const { view, clock, controllers } = context;
  const { state } = view;
  const survey = createStorageSurvey(context);
  const watches = createWatches(view);

  const agree = async (
    what: string,
    mounts: readonly string[],
    record: StorageRecord | null,
  ): Promise<void> =>
    void resultOf(await proposeUntilTaken(context, { kind: "storage", what, mounts, record }));

  /** Milliseconds until a connected machine has to be asked; undefined: it does not. If the path is not shared, only after a failure. */
  const dueInMs = (watch: Watch, id: string): number | undefined => {
    const observedUnits = controllers.get(id)?.units;
    const last = watch.inspected.get(id);
    const isLacking = lacksStorage(view, watch, id);
    if (!observedUnits || !(isLacking || isShared(view, watch) || watch.failed.has(id))) return undefined;
    if (last?.observedUnits !== observedUnits) return 0;

    return isLacking ? Math.max(0, last.atMs + watch.delayMs - clock.now()) : undefined;
  };

  const ask = async (watch: Watch, machines: readonly string[]): Promise<void> => {
    const { what, inspected, failed } = watch;
    const mounts = [...watch.mounts];
    failed.clear();

    for (const id of machines) {
      inspected.set(id, { observedUnits: controllers.get(id)?.units, atMs: clock.now() });
    }

    const record = await survey(what, mounts, machines);
    const hasChanged = record && !isDeepStrictEqual(record, state.storages.get(what));
    watch.delayMs = hasChanged ? AGAIN_MS_FIRST : Math.min(2 * watch.delayMs, AGAIN_MS_MAX);
    if (hasChanged && watches.at(what) === watch) await agree(what, mounts, record);
  };

  const queue = createQueue<readonly string[]>(context, {
    decide: (what) => {
      const watch = watches.at(what);

      // No mount binds the path any more. Later there may be another storage.
      if (!watch) return state.storages.has(what) ? { task: [] } : {};

      const due = machinesFor(view, [...watch.mounts]).map((id) => ({ id, ms: dueInMs(watch, id) }));
      const now = due.filter(({ ms }) => ms === 0).map(({ id }) => id);
      const againMs = Math.min(...due.map(({ ms = Number.POSITIVE_INFINITY }) => ms));
      return now.length > 0 ? { task: now } : Number.isFinite(againMs) ? { againMs } : {};
    },
    perform: (what, machines) => {
      const watch = watches.at(what);
      return watch ? (watch.asking = ask(watch, machines)) : agree(what, [], null);
    },
  });

  const reconsider = (unit: string): void => {
    watches.note(unit);
    const machine = state.placements.get(unit)?.machine ?? "";
    const hasFailed = controllers.get(machine)?.unitProblem(unit) !== undefined;

    // The failover target is inspected before the unit has to start there.
    const failoverTarget = nextMachineOf(view, unit);
    for (const { what, failed, inspected } of watches.below(unit)) {
      if (hasFailed) failed.add(machine);
      for (const id of [hasFailed ? machine : "", failoverTarget ?? ""]) {
        const atMs = inspected.get(id)?.atMs ?? clock.now();
        if (clock.now() - atMs > FRESH_MS) inspected.delete(id);
      }

      queue.look([what]);
    }
  };

  return {
    look: (units) => {
      for (const unit of units) reconsider(unit);
      queue.look([...state.storages.keys()].filter((what) => !watches.at(what)));
    },
    renew: async (unit) => {
      const needed = watches.below(unit);
      for (const { inspected } of needed) inspected.clear();
      queue.look(needed.map(({ what }) => what));

      // The waiting request is then validated against whatever is known.
      await Promise.allSettled(needed.map(({ asking }) => asking));
    },
    end: queue.end,
  };
}

const isShared = (view: View, { what, mounts }: Watch): boolean =>
  isAgreed(view.state.storages.get(what)) || [...mounts].some((mount) => hasToBeShared(view, mount));

/** Whether a machine has to be asked again, because it lacks the storage. */
function lacksStorage(view: View, watch: Watch, machine: string): boolean {
  const finding = view.state.storages.get(watch.what)?.machines[machine];
  return isShared(view, watch) ? finding !== "same" : finding === "missing";
}

/** One watch for each path that mounts bind, except for local data: those exist on one machine only. */
function createWatches(view: View) {
  const watches = new Map<string, Watch>();
  const boundTo = new Map<string, string>();

  const leave = (mount: string, what: string): void => {
    const { mounts } = watches.get(what) ?? {};
    boundTo.delete(mount);
    mounts?.delete(mount);
    if (mounts?.size === 0) watches.delete(what);
  };

  const begin = (what: string): Watch => ({
    what,
    mounts: new Set(),
    inspected: new Map(),
    failed: new Set(),
    delayMs: AGAIN_MS_FIRST,
    asking: Promise.resolve(),
  });

  return {
    /** Notes which path a mount binds now. */
    note: (mount: string): void => {
      const unit = view.state.units.has(mount) ? view.catalog.get(mount) : undefined;
      const what = unit?.volume?.access === "local" ? undefined : boundBy(unit);
      const before = boundTo.get(mount);
      if (what === before) return;

      if (before !== undefined) leave(mount, before);
      if (what === undefined) return;

      boundTo.set(mount, what);
      const watch = watches.get(what) ?? begin(what);
      watches.set(what, watch);
      watch.mounts.add(mount);
      watch.inspected.clear();
    },
    /** The watches of all paths that a unit needs. */
    below: (unit: string): Watch[] =>
      watches.size === 0 ? [] : bindsBelow(view, unit).flatMap(({ what }) => watches.get(what) ?? []),
    at: (what: string) => watches.get(what),
  };
}
