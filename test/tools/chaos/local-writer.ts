import { sleep, systemClock } from "../../../src/util/clock.ts";
import { type Find, knockEverywhere } from "../demo/find-redis.ts";
import { askNumber, openRedis } from "../demo/redis.ts";
import type { Reading } from "./stale.ts";

const PAUSE_MS = 40;

/**
 * Writes to the redis on `port` without a pause, wherever it runs: one number that only grows, and never the same one again. So
 * the number that redis has says how old its data are.
 */
export async function writeNumbers(
  addresses: readonly string[],
  port: number,
  tell: (reading: Reading) => void,
): Promise<never> {
  const find: Find = knockEverywhere(addresses, port);
  let newest = 0;

  const writeTo = async (host: string): Promise<void> => {
    const socket = await openRedis(host, port);
    try {
      let id = await askNumber(socket, "INCRBY newest 0");
      tell({ id, host, atMs: systemClock.wall(), isFirst: true });

      for (;;) {
        newest = Math.max(newest, id) + 1;
        const given = await askNumber(socket, `INCRBY newest ${newest - id}`);
        if (given !== newest) throw new Error("somebody else has written");

        id = given;
        tell({ id, host, atMs: systemClock.wall(), isFirst: false });
        await sleep(systemClock, PAUSE_MS);
      }
    } finally {
      socket.destroy();
    }
  };

  for (;;) {
    try {
      const host = await find();
      if (host !== undefined) await writeTo(host);
    } catch {
      // Expected while redis is away: it is looked for again.
    }

    await sleep(systemClock, PAUSE_MS);
  }
}
