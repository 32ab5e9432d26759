// Only its driver knows whether the replicas of a volume are in sync. The leader therefore asks at intervals, more
// often while something is wrong, and proposes each change that lasts. ../state/replicas.ts records it.

import { isDeepStrictEqual } from "node:util";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { attachUnitName, type Driver, volumeOfUnit } from "../options.ts";
import type { CopiesAnswer, CopiesProblem, CopiesRecord, Copy } from "../state/replicas.ts";
import { machinesToAsk } from "./drivers.ts";

/** The delay of the next query after a change was recorded. */
const AFTER_CHANGE_MS = 200;

/**
 * Longest delay while the volume is being attached, in milliseconds: its driver may wait for the record that another copy is old.
 */
const ATTACHING_MS = 500;

/** Asks the drivers of volumes for their copies, and records what has changed. */
export interface CopyWatch extends LeaderComponent {
  /** The copies as last reported, with what each still lacks; null: no report yet under this leader. */
  of(mount: string): readonly Copy[] | null;
}

interface Watch {
  readonly driver: Driver;
  lastResponder: string | undefined;
  round: number;
  known: CopiesObservation;
  /** When the next question is due, on the leader's clock. */
  dueMs: number;
}

export function createCopyWatch(context: LeaderContext): CopyWatch {
  const { view, clock, propose } = context;
  const watches = new Map<string, Watch>();

  const driverOf = (mount: string): Driver | undefined =>
    view.state.units.has(mount) ? view.catalog.get(mount)?.volume?.copies : undefined;

  /** Undefined if the driver has not been queried, or the mount has another driver now. */
  const watchOf = (mount: string, driver: Driver): Watch | undefined => {
    const watch = watches.get(mount);
    return isDeepStrictEqual(watch?.driver, driver) ? watch : undefined;
  };

  const delayMs = ({ known, driver }: Watch, isAnswered: boolean): number => {
    const usualMs = nextQuestionMs(known, isAnswered);
    return whereAttaching(context, driver.volume) === undefined ? usualMs : Math.min(ATTACHING_MS, usualMs);
  };

  const question = async (mount: string, driver: Driver): Promise<void> => {
    const watch = watchOf(mount, driver) ?? {
      driver,
      known: noObservation,
      lastResponder: undefined,
      round: 0,
      dueMs: 0,
    };

    watches.set(mount, watch);
    const isWanted = () => watches.get(mount) === watch;
    const answer = await askForCopies(context, mount, watch, isWanted);
    if (!isWanted()) return;

    watch.round++;
    if (answer) watch.known = addAnswer(watch.known, answer);

    const change = changeToRecord(watch.known, view.state.copies.get(mount));

    // The next question comes after this record: it tells the driver what is recorded, and the driver may wait for that.
    if (change) resultOf(await propose({ kind: "copies", unit: mount, volume: driver.volume, ...change }));
    watch.dueMs = clock.now() + (change ? AFTER_CHANGE_MS : delayMs(watch, answer !== undefined));
  };

  const queue = createQueue<Driver>(context, {
    decide: (mount) => {
      const driver = driverOf(mount);
      if (!driver) return {};

      const againMs = (watchOf(mount, driver)?.dueMs ?? 0) - clock.now();
      return againMs > 0 ? { againMs } : { task: driver };
    },
    perform: question,
  });

  const hurry = (volume: string): void => {
    if (whereAttaching(context, volume) === undefined) return;

    for (const [mount, watch] of watches) {
      if (watch.driver.volume === volume) {
        watch.dueMs = Math.min(watch.dueMs, clock.now() + ATTACHING_MS);
        queue.look([mount]);
      }
    }
  };

  return {
    look: (units) => {
      for (const unit of units) {
        const volume = volumeOfUnit(unit);
        if (volume !== undefined) hurry(volume);
        else if (!driverOf(unit)) watches.delete(unit);
        else queue.look([unit]);
      }
    },
    of: (mount) => watches.get(mount)?.known.copies ?? null,
    end: queue.end,
  };
}

/** What a leader knows from asking for the copies of one volume. */
export interface CopiesObservation {
  /** The last answer; null: there was none yet. */
  readonly copies: readonly Copy[] | null;
  /** Failures in a row, and the last one's reason. */
  readonly failures: number;
  readonly problem: CopiesProblem | null;
  /** Copies that were whole, and were reported once as incomplete. */
  readonly doubtful: readonly string[];
}

export const noObservation: CopiesObservation = { copies: null, failures: 0, problem: null, doubtful: [] };

/** Consecutive failures before a problem is recorded. A single one may come from a machine that is failing. */
const FAILURES_MIN = 2;
const IN_SYNC_MS = 5_000;
const DEGRADED_MS = 2_000;

/** The query interval while no machine can report. */
const IDLE_MS = 60_000;
const FAILING_MS = 10_000;

export function addAnswer(before: CopiesObservation, answer: CopiesAnswer): CopiesObservation {
  switch (answer.kind) {
    case "unable":
    case "silent":
      return before;
    case "failed":
      return { ...before, failures: before.failures + 1, problem: answer.problem };
    case "reported": {
      const wasWhole = (name: string) =>
        before.copies?.some((copy) => copy.name === name && copy.state === "whole");

      const doubtful = answer.copies.filter(({ state, name }) => state === "rebuilding" && wasWhole(name));
      const isNew = ({ name }: Copy) => !before.doubtful.includes(name);

      // A copy may seem incomplete only because something is being written at this moment.
      const copies = answer.copies.map((copy) =>
        doubtful.includes(copy) && isNew(copy) ? { ...copy, state: "whole" as const } : copy,
      );
      return { copies, failures: 0, problem: null, doubtful: doubtful.filter(isNew).map(({ name }) => name) };
    }
  }
}

/** The report to record; undefined if the recorded state is current. */
export function changeToRecord(
  { copies, failures, problem }: CopiesObservation,
  recorded: CopiesRecord | undefined,
): { readonly copies: readonly Copy[]; readonly problem: CopiesProblem | null } | undefined {
  if (problem !== null) {
    const isKnown = recorded?.problem?.code === problem.code;
    return failures < FAILURES_MIN || isKnown ? undefined : { copies: [], problem };
  }

  if (copies === null) return undefined;

  const states = (list: readonly Pick<Copy, "name" | "state">[]) =>
    JSON.stringify(list.map(({ name, state }) => [name, state]));

  const isKnown =
    recorded !== undefined && recorded.problem === null && states(recorded.copies) === states(copies);
  return isKnown ? undefined : { copies, problem: null };
}

/** How long until the next question: shorter while something is wrong. */
export function nextQuestionMs(
  { copies, problem, doubtful }: CopiesObservation,
  isAnswered: boolean,
): number {
  if (!isAnswered) return IDLE_MS;
  if (problem !== null) return FAILING_MS;

  const isInSync = doubtful.length === 0 && copies?.every(({ state }) => state === "whole");
  return isInSync ? IN_SYNC_MS : DEGRADED_MS;
}

/** The timeout of one query. DriverTimeout= may allow more for attaching. */
const LIMIT_S_MAX = 15;

/** The machine on which a volume is being attached now. */
function whereAttaching({ view, controllers }: LeaderContext, volume: string): string | undefined {
  const unit = attachUnitName(volume);
  const machine = view.state.placements.get(unit)?.machine ?? "";
  return controllers.get(machine)?.units?.of(unit).active === "activating" ? machine : undefined;
}

/**
 * Asks for the copies of a mount's volume, on one machine after another until one can tell: first on those that have the volume
 * or are getting it, then on the last one to answer. Undefined: none can tell, or `isWanted` says no.
 */
async function askForCopies(
  context: LeaderContext,
  mount: string,
  watch: Watch,
  isWanted: () => boolean,
): Promise<CopiesAnswer | undefined> {
  const { view, controllers } = context;
  const { driver, round, lastResponder } = watch;
  const known = view.state.copies.get(mount)?.copies ?? [];
  const stale = known.filter(({ state }) => state !== "whole").map(({ name }) => name);
  const question = { mount, driver, stale, limitS: Math.min(driver.limitS, LIMIT_S_MAX) };
  const next = whereAttaching(context, driver.volume);
  const hasVolume = (id: string) => id === next || controllers.get(id)?.units?.of(mount).active === "active";

  const first = new Set([
    ...[...controllers.keys()].filter(hasVolume),
    ...(lastResponder === undefined ? [] : [lastResponder]),
  ]);

  // A missing driver counts only if no machine has it.
  let missing: CopiesAnswer | undefined;
  for (const machine of machinesToAsk(context, [...first], round)) {
    const answer = await controllers.get(machine)?.link?.askCopies(question);
    if (!isWanted()) return undefined;

    if (answer?.kind === "failed" && answer.problem.code === "driver-missing") {
      missing = answer;
    } else if (answer?.kind === "reported" || answer?.kind === "failed") {
      watch.lastResponder = machine;
      return answer;
    }
  }

  return missing;
}
