// Compares the leader's wall clock with clocks that cannot step, and records the result before any command that has a date from
// that clock. ../state/leader-clock.ts explains why.

import type { Command } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { type Clock, every } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import { STEP_MS_MIN } from "../state/dataset.ts";
import {
  type Boot,
  driftOf,
  isClockOf,
  READ_INTERVAL_MS,
  stepOf,
  WITNESSES_MIN,
} from "../state/leader-clock.ts";

const POLL_MS = 1_000;

/** The runs of a pool are a little more than `READ_INTERVAL_MS` apart, and a record that does not wait for one costs its own sync. */
const OVERDUE_MS = READ_INTERVAL_MS + 700;

/** How long the record of a forward step waits for the machines to confirm it. Each answers at least every 2 s. */
const CONFIRMATION_MS = 3_000;

/** These give a backup or a departure its date. */
const datingCommands: readonly string[] = ["saved", "saved-batch", "release", "lose", "confirm-dead"];

export interface ClockWatch {
  /** Raft keeps the order of proposals, so the command need not wait for the result. */
  check(next?: Command["kind"]): void;
  /** Returns a function that gives the start of a run by the clock as it is then, for a command that has to wait. */
  follow(startedAt: number): () => number;
  end(): void;
}

const originOf = (clock: Clock): number => Math.round(clock.wall() - clock.now());

export function watchClock({ view, clock, controllers, epoch, propose, log }: LeaderContext): ClockWatch {
  const { state } = view;
  const electedMs = clock.now();

  /** The origin in a command that is not applied yet. */
  let proposed: number | undefined;
  let recordedMs = -Infinity;
  let cancelOverdue = (): void => {};

  let origin = originOf(clock);
  let steppedMs = -Infinity;

  /** The periods that the monotonic clock may have missed, and when they were noticed. */
  const pauses: { readonly ms: number; readonly noticedMs: number }[] = [];

  const links = () =>
    [...controllers.values()].flatMap(({ machine, link }) => (link ? { machine, link } : []));

  /** An answer from before a pause would confirm it as a step, and a slow one dates its boot too late. */
  const readBoots = (): Boot[] =>
    links().flatMap(({ machine, link }) => {
      const { receivedAtMs, askedAtMs = receivedAtMs, machineCs } = link.reading;
      if (askedAtMs < steppedMs || receivedAtMs - askedAtMs > STEP_MS_MIN / 2) return [];

      const at = Math.round(origin + receivedAtMs - 10 * machineCs);
      return { machine, bootId: link.inventory.bootId, at };
    });

  const readDrifts = () => readBoots().map((boot) => driftOf(state, boot));

  /** The first record of a term replaces the boots by which the former leader's clock is known, so it waits for them. */
  const isFirstDue = (next: Command["kind"] | undefined): boolean => {
    if (links().length === 0) return false;

    const drifts = readDrifts().filter((ms) => ms !== undefined);
    const isSettled = drifts.length >= WITNESSES_MIN || drifts.some((ms) => ms < STEP_MS_MIN);
    const isAwaited = state.leaderClock?.boots.some(
      ({ machine }) => controllers.get(machine)?.phase === "connecting",
    );
    return isSettled || !isAwaited || datingCommands.includes(next ?? "");
  };

  /** Only a cluster that could fail over a dataset needs a recent record. */
  const isOlderThan = (ms: number): boolean =>
    state.backups.size > 0 && state.machines.size > 1 && clock.now() - recordedMs >= ms;

  const isDue = (next: Command["kind"] | undefined): boolean => {
    const known = proposed ?? (isClockOf(state, epoch) ? state.leaderClock?.startedAt : undefined);
    if (known === undefined) return isFirstDue(next);

    if (Math.abs(origin - known) >= STEP_MS_MIN) {
      const isAwaited = clock.now() - steppedMs < CONFIRMATION_MS && readBoots().length < links().length;
      return next !== undefined || !isAwaited;
    }

    if (proposed !== undefined) return false;

    // An early record shares the sync of the log with the runs of an idle dataset.
    if (next) return next === "saved" && isOlderThan(READ_INTERVAL_MS / 2);

    return readDrifts().some((ms) => ms === undefined || ms <= -STEP_MS_MIN) || isOlderThan(OVERDUE_MS);
  };

  const check = (next?: Command["kind"]): void => {
    const before = origin;
    origin = originOf(clock);
    if (origin - before >= STEP_MS_MIN) steppedMs = clock.now();

    const hasDates = state.newestData.size > 0 || state.backups.size > 0 || next === "saved";
    if (!hasDates || next === "clock-read" || !isDue(next)) return;

    const read = { startedAt: origin, electedAt: Math.round(origin + electedMs), boots: readBoots() };
    const own = isClockOf(state, epoch) ? state.leaderClock : null;
    const missedMs = own ? origin - own.startedAt - stepOf(state, epoch, read) : 0;
    if (missedMs >= STEP_MS_MIN) pauses.push({ ms: missedMs, noticedMs: clock.now() });

    proposed = origin;
    recordedMs = clock.now();

    // The poll alone could be a second late.
    cancelOverdue();
    cancelOverdue = clock.after(OVERDUE_MS + 100, check);

    void propose({ kind: "clock-read", ...read })
      .then(resultOf)
      .catch((error) => log("info", `cannot record the leader's clock: ${describeError(error)}`))
      .finally(() => {
        if (proposed === read.startedAt) proposed = undefined;
      });
  };

  const follow = (startedAt: number): (() => number) => {
    const before = originOf(clock);

    return () => {
      check("saved");
      const stepMs = origin - before <= -STEP_MS_MIN ? origin - before : 0;
      const missed = pauses.filter(({ noticedMs }) => noticedMs >= startedAt - before);
      return missed.reduce((at, { ms }) => at - ms, startedAt + stepMs);
    };
  };

  const cancelPoll = every(clock, POLL_MS, check);
  const end = (): void => {
    cancelPoll();
    cancelOverdue();
  };

  return { check, follow, end };
}
