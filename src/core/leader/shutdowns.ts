// Lets a machine proceed with its shutdown. Units are started by the leader, so a shutdown that ends the quorum must also wait
// until the units that have left the machine are running elsewhere.

import { hostOf } from "../raft/address.ts";
import { refusals } from "../schedule/constraint.ts";
import type { View } from "../schedule/view.ts";
import { isWanted } from "../schedule/wanted.ts";
import { decideShutdown } from "./decisions/departure.ts";
import { isUnobserved } from "./decisions/situation.ts";
import { statusOn } from "./decisions/status.ts";
import type { Leader } from "./leader.ts";
import { createQueue, type LeaderComponent } from "./queue.ts";

const POLL_MS = 250;

/** How long units may take to start elsewhere, in milliseconds. The machine delays its shutdown by ten minutes at most. */
const START_MS_MAX = 300_000;

/** The limit for a unit that may never start: it is unplaced, as after a failed final backup, or waits for another unit. */
const STALLED_MS_MAX = 30_000;

/** After the last start, the leader still has to update proxies and DNS, and to record where the data are. */
const SETTLE_MS = 5_000;

export interface Shutdowns extends LeaderComponent {
  /** No more units will leave the machine. */
  proceed(machine: string): void;
}

export function followShutdowns(leader: Leader): Shutdowns {
  const { view, clock, controllers } = leader;
  const cancelWait = new Map<string, () => void>();

  const wait = (id: string, sinceMs: number, settledAtMs: number): void => {
    cancelWait.delete(id);
    if (view.state.machines.get(id)?.status !== "draining") {
      return;
    }

    const nowMs = clock.now();
    const limitsMs = endsQuorum(leader, id)
      ? departedUnits(view, id).map((unit) => waitLimitMs(leader, unit))
      : [];

    const isAwaited = limitsMs.some((limitMs) => nowMs - sinceMs < limitMs);
    if (!isAwaited && nowMs >= settledAtMs) {
      controllers.get(id)?.allowShutdown();
      return;
    }

    const nextSettledAtMs = isAwaited ? nowMs + SETTLE_MS : settledAtMs;
    cancelWait.set(
      id,
      clock.after(POLL_MS, () => wait(id, sinceMs, nextSettledAtMs)),
    );
  };

  const proceed = (id: string): void => {
    if (!cancelWait.has(id)) {
      wait(id, clock.now(), clock.now());
    }
  };

  const stalled = createQueue(leader, {
    decide: (id) => decideShutdown(leader.situation(), id),
    perform: async (id) => proceed(id),
  });

  return {
    look: stalled.look,
    proceed,
    end: () => {
      stalled.end();
      for (const cancel of cancelWait.values()) {
        cancel();
      }
    },
  };
}

function endsQuorum({ view, voters, consensus }: Leader, id: string): boolean {
  const address = view.state.machines.get(id)?.address;
  const others = voters().filter((voter) => hostOf(voter) !== address);
  const remaining = others.filter((voter) => consensus.health(voter.id)?.status !== "down");
  return others.length < voters().length && remaining.length <= voters().length / 2;
}

/** The launched units whose last completed placement was on the machine. */
function departedUnits({ state, homeOf }: View, id: string): string[] {
  return [...state.stays].flatMap(([unit, history]) => {
    const hasLeft = history.findLast(({ left }) => left !== null)?.machine === id && homeOf(unit) !== id;
    return hasLeft && state.units.get(unit)?.desired === "launched" ? [unit] : [];
  });
}

/** How long the shutdown may wait for a unit in its present state; 0 if it runs, has failed, or has nowhere to go. */
function waitLimitMs(leader: Leader, unit: string): number {
  const { view } = leader;
  const home = view.state.placements.get(unit)?.machine;
  if (home === undefined) {
    const group = view.catalog.group(unit).filter((name) => isWanted(view, name));
    const hasTarget = [...view.state.machines.values()].some(
      (machine) => refusals(view, group, machine).length === 0,
    );
    return hasTarget ? STALLED_MS_MAX : 0;
  }

  const now = leader.situation();
  if (isUnobserved(now, home)) {
    return STALLED_MS_MAX;
  }

  const { state } = statusOn(now, unit, home, leader);
  if (state !== "pending" && state !== "starting") {
    return 0;
  }

  // The unit that it waits for has its own limit, and SETTLE_MS covers the gap between the two.
  return leader.startOrder.isAwaitingTurn(unit, home) ? STALLED_MS_MAX : START_MS_MAX;
}
