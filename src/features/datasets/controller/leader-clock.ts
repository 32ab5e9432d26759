// Compares the leader's wall clock with clocks that cannot step, and records the result before any command that has a date from
// that clock. ../state/leader-clock.ts explains why.

import type { Command } from "../../../core/cluster/command.ts";
import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { type Clock, every } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import { STEP_MS_MIN } from "../state/dataset.ts";
import { type Boot, driftOf, isClockOf } from "../state/leader-clock.ts";

const POLL_MS = 1_000;

/** The clock of a machine drifts slowly, but readings over a bad link vary. They must not fill the log. */
const RENEWAL_MS = 60_000;

export interface ClockWatch {
  /** Raft keeps the order of proposals, so `next` need not wait for the result. */
  check(next?: Command): void;
  end(): void;
}

const originOf = (clock: Clock): number => Math.round(clock.wall() - clock.now());

/** Returns a function that gives the date `at` by the clock as it is then, for a command that has to wait. */
export function followDate(clock: Clock, at: number): () => number {
  const origin = originOf(clock);
  return () => {
    const stepMs = originOf(clock) - origin;
    return Math.abs(stepMs) < STEP_MS_MIN ? at : at + stepMs;
  };
}

export function watchClock({ view, clock, controllers, epoch, propose, log }: LeaderContext): ClockWatch {
  const { state } = view;

  /** The origin in a command that is not applied yet. */
  let proposed: number | undefined;
  let recordedMs = -Infinity;

  const readBoots = (startedAt: number): Boot[] =>
    [...controllers.values()].flatMap(({ machine, link }) => {
      if (!link) return [];

      const { receivedAtMs, machineCs } = link.reading;
      const at = Math.round(startedAt + receivedAtMs - 10 * machineCs);
      return { machine, bootId: link.inventory.bootId, at };
    });

  const isDue = (startedAt: number, next: Command | undefined): boolean => {
    const known = proposed ?? (isClockOf(state, epoch) ? state.leaderClock?.startedAt : undefined);
    if (known !== undefined && Math.abs(startedAt - known) >= STEP_MS_MIN) return true;
    if (proposed !== undefined || (known !== undefined && next)) return false;

    const drifts = readBoots(startedAt).map((boot) => driftOf(state, boot));
    if (known !== undefined) {
      const mayRenew = clock.now() - recordedMs > RENEWAL_MS;
      return drifts.some((ms) => ms === undefined || (mayRenew && Math.abs(ms) > STEP_MS_MIN / 2));
    }

    // The first record of a term replaces the boots by which the former leader's clock is known, so it waits for one of them.
    const isAwaited = state.leaderClock?.boots.some(
      ({ machine }) => controllers.get(machine)?.phase === "connecting",
    );
    return drifts.some((ms) => ms !== undefined || !isAwaited || next?.kind === "saved");
  };

  const check = (next?: Command): void => {
    const hasDates = state.newestData.size > 0 || state.backups.size > 0 || next?.kind === "saved";
    if (!hasDates || next?.kind === "clock-read" || !supports(state, "measured-ages")) return;

    const startedAt = originOf(clock);
    if (!isDue(startedAt, next)) return;

    proposed = startedAt;
    recordedMs = clock.now();
    void propose({ kind: "clock-read", startedAt, boots: readBoots(startedAt) })
      .then(resultOf)
      .catch((error) => log("info", `cannot record the leader's clock: ${describeError(error)}`))
      .finally(() => {
        if (proposed === startedAt) proposed = undefined;
      });
  };

  return { check, end: every(clock, POLL_MS, check) };
}
