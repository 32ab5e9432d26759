// Most of the leader's duties have one shape: when something changes for a unit or a machine, decide what to do about
// it, and do that. This queue provides the rest. It runs one task at a time for each key, decides again afterwards, and
// backs off after a failure.

import { describeError } from "../../util/error.ts";
import type { Command } from "../cluster/command.ts";
import type { LeaderContext } from "./context.ts";
import type { Situation } from "./decisions/situation.ts";
import { resultOf } from "./propose.ts";

/** What a decision about one key asks for: a task, a time for the next decision, or nothing. */
export interface Verdict<Task> {
  readonly task?: Task;
  /** The task waits until decisions have asked for one without a break for so many milliseconds. Then it is done once. */
  readonly stableForMs?: number;
  /** Milliseconds until the decision is made again, even if nothing changes. */
  readonly againMs?: number;
}

/** One of the leader's duties: a decision and its tasks. Each key is a unit or a machine. */
export interface Concern<Task> {
  /** Reads the present situation, and changes nothing. */
  decide(key: string): Verdict<Task>;
  /** Does the task; rejects if that fails. */
  perform(key: string, task: Task): Promise<void>;
  /** Delays after a failed task, in milliseconds: the first one, doubled each time up to the second one. */
  readonly backoffMs?: readonly [first: number, max: number];
  /** Called when `problem` of a key has a new answer. */
  onProblem?(key: string): void;
}

/** A part of the leader that looks after units or machines. */
export interface LeaderComponent {
  /** Decides again about these keys, because something has changed for them. */
  look(keys: Iterable<string>): void;
  end(): void;
}

interface Queue extends LeaderComponent {
  /** Why the last task of a key failed; undefined: it did not, or there is nothing left to do. */
  problem(key: string): string | undefined;
}

/** Longest timer, in milliseconds. Node's timers end after 25 days. */
const DECISION_MS_MAX = 86_400_000;

/** A concern whose tasks are commands for the members to agree on. */
export const agreeOn = (
  { situation, propose }: LeaderContext,
  decide: (now: Situation, key: string) => Verdict<Command>,
): Concern<Command> => ({
  decide: (key) => decide(situation(), key),
  perform: async (_, command) => void resultOf(await propose(command)),
});

const newEntry = (): Entry => ({
  state: "waiting",
  failures: 0,
  problem: undefined,
  asked: undefined,
  cancel: () => {},
});

interface Entry {
  /** `working`: a task is under way · `backing-off`: a pause after a failed task · `waiting`: for a change or a timer. */
  state: "working" | "backing-off" | "waiting";
  failures: number;
  problem: string | undefined;
  /** Since when decisions have asked for a task with `stableForMs`, and whether it was done. */
  asked: { readonly sinceMs: number; isDone: boolean } | undefined;
  cancel: () => void;
}

/**
 * Decides about a key whenever something has changed for it, and does the task: one at a time for each key. A timer never acts
 * by itself, it only leads to a new decision.
 */
export function createQueue<Task>(
  { clock, log }: LeaderContext,
  { decide, perform, backoffMs: [firstMs, maxMs] = [500, 30_000], onProblem }: Concern<Task>,
): Queue {
  const entries = new Map<string, Entry>();
  let isOver = false;

  const work = async (key: string, entry: Entry, task: Task): Promise<void> => {
    entry.state = "working";
    try {
      await perform(key, task);
      entry.failures = 0;
      entry.problem = undefined;
      entry.state = "waiting";
    } catch (error) {
      backOff(key, entry, error);
    }

    if (entry.state === "waiting") decideAgain(key);
  };

  const backOff = (key: string, entry: Entry, error: unknown): void => {
    if (entry.asked) entry.asked.isDone = false;
    const problem = describeError(error);
    const isNew = problem !== entry.problem && !isOver;
    entry.problem = problem;
    entry.state = "backing-off";
    wake(key, entry, Math.min(firstMs * 2 ** entry.failures++, maxMs));
    if (!isNew) return;

    log("info", `${key}: ${problem}`);
    onProblem?.(key);
  };

  const wake = (key: string, entry: Entry, afterMs: number): void => {
    entry.cancel = clock.after(afterMs, () => {
      entry.state = "waiting";
      decideAgain(key);
    });
  };

  const workWhenStable = (key: string, entry: Entry, task: Task, stableForMs: number): void => {
    entry.asked ??= { sinceMs: clock.now(), isDone: false };
    const leftMs = entry.asked.sinceMs + stableForMs - clock.now();
    if (leftMs > 0) {
      wake(key, entry, leftMs);
    } else if (!entry.asked.isDone) {
      entry.asked.isDone = true;
      void work(key, entry, task);
    }
  };

  const decideAgain = (key: string): void => {
    const entry = entries.get(key) ?? newEntry();
    if (isOver || entry.state !== "waiting") return;

    entry.cancel();

    try {
      const { task, stableForMs, againMs } = decide(key);
      if (task === undefined && againMs === undefined) return void entries.delete(key);

      entries.set(key, entry);
      if (stableForMs === undefined) entry.asked = undefined;

      if (task !== undefined && stableForMs !== undefined) workWhenStable(key, entry, task, stableForMs);
      else if (task !== undefined) void work(key, entry, task);
      else if (againMs !== undefined) wake(key, entry, Math.min(againMs, DECISION_MS_MAX));
    } catch (error) {
      // This may run while Raft applies an entry, which an error here must not disturb.
      entries.set(key, entry);
      backOff(key, entry, error);
    }
  };

  return {
    look: (keys) => {
      for (const key of keys) decideAgain(key);
    },
    problem: (key) => entries.get(key)?.problem,
    end: () => {
      isOver = true;
      for (const { cancel } of entries.values()) cancel();
    },
  };
}
