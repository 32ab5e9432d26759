import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { proposeUntilTaken, resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import type { ObservedUnits } from "../../../core/reconcile/observed-units.ts";
import type { View } from "../../../core/schedule/view.ts";
import { nextMachineOf } from "../../../core/schedule/wanted.ts";
import { bindsBelow, boundBy, hasToBeShared } from "../decisions/storage.ts";
import { isAgreed, type StorageRecord } from "../state/storages.ts";
import { createStorageSurvey, machinesFor } from "./storage-survey.ts";

/**
 * Knows which machines have the storage that mounts bind, and whether it is the same one. Machines are asked when a mount is new,
 * when they are connected, and when a unit does not start. A machine that lacks the storage is asked again until it has it.
 */
export interface StorageWatch extends Part {
  /** Asks all machines again for the storage that a unit needs. Resolves when the results are recorded, or cannot be. */
  renew(unit: string): Promise<void>;
}

/** Delays before a machine without the storage is asked again, in milliseconds: the first one, doubled up to the second one. */
const AGAIN_MS_FIRST = 2_000;
const AGAIN_MS_MAX = 30_000;
/** After a failure, or for a new machine of a unit, an answer counts for so long, in milliseconds. */
const FRESH_MS = 1_000;

/** A path, and the machines that were asked. */
interface Watch {
  readonly what: string;
  readonly mounts: Set<string>;
  /** When each machine was last asked, and over which connection. */
  readonly looked: Map<string, { readonly observedUnits: ObservedUnits | undefined; readonly atMs: number }>;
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
    const last = watch.looked.get(id);
    const isLacking = lacksIt(view, watch, id);
    if (!observedUnits || !(isLacking || isShared(view, watch) || watch.failed.has(id))) return undefined;
    if (last?.observedUnits !== observedUnits) return 0;
    return isLacking ? Math.max(0, last.atMs + watch.delayMs - clock.now()) : undefined;
  };
  const ask = async (watch: Watch, machines: readonly string[]): Promise<void> => {
    const { what, looked, failed } = watch;
    const mounts = [...watch.mounts];
    failed.clear();
    for (const id of machines)
      looked.set(id, { observedUnits: controllers.get(id)?.units, atMs: clock.now() });
    const record = await survey(what, mounts, machines);
    const isNews = record && JSON.stringify(record) !== JSON.stringify(state.storages.get(what));
    watch.delayMs = isNews ? AGAIN_MS_FIRST : Math.min(2 * watch.delayMs, AGAIN_MS_MAX);
    if (isNews && watches.at(what) === watch) await agree(what, mounts, record);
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

  const look = (unit: string): void => {
    watches.note(unit);
    const machine = state.placements.get(unit)?.machine ?? "";
    const hasFailed = controllers.get(machine)?.unitProblem(unit) !== undefined;
    // The unit's next machine, if its own may be lost, is asked before the unit has to start there.
    const heir = nextMachineOf(view, unit);
    for (const { what, failed, looked } of watches.below(unit)) {
      if (hasFailed) failed.add(machine);
      for (const id of [hasFailed ? machine : "", heir ?? ""]) {
        const atMs = looked.get(id)?.atMs ?? clock.now();
        if (clock.now() - atMs > FRESH_MS) looked.delete(id);
      }
      queue.look([what]);
    }
  };
  return {
    look: (units) => {
      if (!supports(state, "shared-storage")) return;
      for (const unit of units) look(unit);
      queue.look([...state.storages.keys()].filter((what) => !watches.at(what)));
    },
    renew: async (unit) => {
      const needed = watches.below(unit);
      for (const { looked } of needed) looked.clear();
      queue.look(needed.map(({ what }) => what));
      // The order that waits for this is checked with what is known then.
      await Promise.allSettled(needed.map(({ asking }) => asking));
    },
    end: queue.end,
  };
}

const isShared = (view: View, { what, mounts }: Watch): boolean =>
  isAgreed(view.state.storages.get(what)) || [...mounts].some((mount) => hasToBeShared(view, mount));

/** Whether a machine has to be asked again, because it lacks the storage. */
function lacksIt(view: View, watch: Watch, machine: string): boolean {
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
    looked: new Map(),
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
      watch.looked.clear();
    },
    /** The watches of all paths that a unit needs. */
    below: (unit: string): Watch[] =>
      watches.size === 0 ? [] : bindsBelow(view, unit).flatMap(({ what }) => watches.get(what) ?? []),
    at: (what: string) => watches.get(what),
  };
}
