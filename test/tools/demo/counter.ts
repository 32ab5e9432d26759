import { sleep, systemClock } from "../../../src/util/clock.ts";
import type { Find } from "./find-redis.ts";
import { type Store, stores } from "./store.ts";

/** One visit that the store has acknowledged. */
export interface Visit {
  readonly value: number;
  readonly host: string;
  readonly atMs: number;
  /** The same in milliseconds since the epoch. */
  readonly at: number;
}

export interface Counting {
  /** Acknowledged visits that a later answer did not contain. */
  lost(): number;
  /** Visits that were acknowledged in all. */
  visits(): number;
  /** The longest time without an acknowledgement between two hosts, in milliseconds; 0 if there was one host only. */
  outageMs(): number;
  last(): Visit | undefined;
  stop(): void;
}

const PAUSE_MS = 20;

/** Counts visits in a store, redis unless said otherwise, one after another, wherever `find` says that it is. */
export function count(find: Find, onVisit: (visit: Visit) => void, store: Store = stores.redis): Counting {
  let last: Visit | undefined;
  let isOver = false;
  let [lost, visits, outageMs] = [0, 0, 0];

  const acknowledge = (value: number, host: string): void => {
    const visit = { value, host, atMs: systemClock.now(), at: systemClock.wall() };
    visits++;
    if (last && value <= last.value) lost += last.value - value + 1;
    if (last && last.host !== host) outageMs = Math.max(outageMs, visit.atMs - last.atMs);
    last = visit;
    onVisit(visit);
  };

  const countAt = async (host: string): Promise<void> => {
    const socket = await store.open(host);
    try {
      while (!isOver) {
        acknowledge(await store.visit(socket), host);
        await sleep(systemClock, PAUSE_MS);
      }
    } finally {
      socket.destroy();
    }
  };

  const run = async (): Promise<void> => {
    while (!isOver) {
      try {
        const host = await find();
        if (host !== undefined) await countAt(host);
      } catch {
        // Expected while the store is away: it is looked for again.
      }

      await sleep(systemClock, PAUSE_MS);
    }
  };

  void run();
  return {
    lost: () => lost,
    visits: () => visits,
    outageMs: () => outageMs,
    last: () => last,
    stop: () => {
      isOver = true;
    },
  };
}
