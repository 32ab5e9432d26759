// The leader checks requests on the thread that also renews leases and sends heartbeats. Checks therefore run in turns:
// a turn that takes too long is interrupted, and after a long one no check runs for a while, whatever its request. A
// check must be safe to interrupt and to repeat.

import { type Clock, sleep, systemClock } from "../../../util/clock.ts";
import { FlotillaError, hasCode } from "../../../util/error.ts";
import { withinCpuTime } from "../../../util/time-limit.ts";
import { electionSlowdown } from "../../lease/bound.ts";
import type { Leader } from "../leader.ts";

type Checker = Pick<Leader, "clock" | "view">;

/**
 * The shortest election timeout, less the age of the last heartbeat. A longer turn would cost the leadership, and the request
 * would then be repeated on the next leader.
 */
const TURN_MS_MAX = 350;

/** What a check of many units together gets in addition for each, so that a slow member does not refuse ordinary ones. */
const UNIT_MS = 0.25;

/** After so much work, the checks rest for half as long. A renewal needs several turns of the event loop and a round trip. */
const BUSY_MS = 50;

/** The most items in one turn of `mapInTurns`. */
export const TURN_UNITS = 25;

/** Runs one check of all these units or names. @throws FlotillaError `check-too-slow` */
export const timedCheck = <Result>(
  leader: Checker,
  units: readonly unknown[],
  check: () => Result,
): Promise<Result> =>
  tryTwice(leader, check, Math.floor(units.length * UNIT_MS), () =>
    units.length === 1 ? units[0] : undefined,
  );

/** Runs a check for each unit, name or other item. @throws FlotillaError `check-too-slow` */
export async function mapInTurns<Item, Result>(
  leader: Checker,
  items: readonly Item[],
  check: (item: Item) => Result,
): Promise<Result[]> {
  const { clock } = leader;
  const results: Result[] = [];

  const checkUntil = (end: number): void => {
    const untilMs = clock.now() + BUSY_MS;
    for (const item of items.slice(results.length, end)) {
      results.push(check(item));
      if (clock.now() >= untilMs) return;
    }
  };

  while (results.length < items.length) {
    if (results.length > 0) await new Promise(setImmediate);

    const end = results.length + TURN_UNITS;
    await tryTwice(
      leader,
      () => checkUntil(end),
      0,
      () => items[results.length],
    );
  }

  return results;
}

/** The first turn may pay for a garbage collection, or for compiling the code. `current` gives the item for the error. */
function tryTwice<Result>(
  leader: Checker,
  check: () => Result,
  extraMs: number,
  current: () => unknown,
): Promise<Result> {
  const limitMs = TURN_MS_MAX * electionSlowdown(leader.view.state.lease) + extraMs;
  const limited = () => withinCpuTime(limitMs, check, () => tooSlow(limitMs, current()));

  // A simulation must be repeatable, so nothing in it depends on real time.
  const attempt = () => takeTurn(leader.clock, leader.clock === systemClock ? limited : check);

  return attempt().catch((error) => {
    if (!hasCode(error, "check-too-slow")) throw error;
    return attempt();
  });
}

function tooSlow(limitMs: number, item: unknown): FlotillaError {
  const at: string | undefined = typeof item === "string" ? item : Object(item).name;
  return new FlotillaError(
    "check-too-slow",
    `a check of ${at ?? "these units"} exceeded the limit of ${limitMs / 1000} s of CPU time`,
    { at, hint: "shorten very long files, lines and lists, or submit fewer units at a time" },
  );
}

interface Pace {
  /** The time spent on checks in this turn of the event loop. */
  busyMs: number;
  rest: Promise<undefined> | undefined;
}

/** By the member's clock, because a dry run has a leader and a view of its own. */
const paces = new WeakMap<Clock, Pace>();

async function takeTurn<Result>(clock: Clock, work: () => Result): Promise<Result> {
  const pace = paces.get(clock) ?? { busyMs: 0, rest: undefined };
  paces.set(clock, pace);
  while (pace.rest) await pace.rest;

  const beganMs = clock.now();
  try {
    return work();
  } finally {
    const ms = clock.now() - beganMs;
    if (pace.busyMs === 0 && ms > 0) setImmediate(() => (pace.busyMs = 0));
    pace.busyMs += ms;
    if (pace.busyMs >= BUSY_MS) pace.rest = sleep(clock, pace.busyMs / 2).then(() => (pace.rest = undefined));
  }
}
