import { Resolver } from "node:dns/promises";
import type { Socket } from "node:net";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { askNumber, expectOk, openRedis } from "../demo/redis.ts";
import type { Machine } from "../rig/machine.ts";

/** A write that the master and at least one replica have. */
export interface Ack {
  readonly value: number;
  /** When that was known, on the writer's own clock, in milliseconds. */
  readonly at: number;
}

export interface GroupWriter {
  readonly acks: readonly Ack[];
  stop(): Promise<{ readonly acks: readonly Ack[]; readonly attempts: number }>;
}

const PAUSE_MS = 10;
const ASK_MS_MAX = 300;

/** WAIT gives up after this, and the write does not count; shorter than a silent connection is borne. */
const WAIT_MS = 200;

/** What members say of a name: they are asked one after the other, as a resolver does, also those that are off. */
export async function addressesOf(machines: readonly Machine[], name: string): Promise<readonly string[]> {
  const resolver = new Resolver({ timeout: ASK_MS_MAX, tries: 1 });
  resolver.setServers(machines.map(({ address }) => `${address}:53`));
  return resolver.resolve4(name).catch(() => []);
}

/** Pushes 1, 2, 3, ... onto the list `writes` of whoever has the name; each time the connection ends, the name is asked anew. */
export function writeByName(machines: readonly Machine[], name: string, password: string): GroupWriter {
  const acks: Ack[] = [];
  let attempts = 0;
  let isOver = false;

  const writeOn = async (socket: Socket): Promise<void> => {
    await expectOk(socket, `AUTH ${password}`);

    while (!isOver) {
      const value = ++attempts;
      await askNumber(socket, `RPUSH writes ${value}`);

      const copies = await askNumber(socket, `WAIT 1 ${WAIT_MS}`);
      if (copies >= 1) acks.push({ value, at: systemClock.now() });
      await sleep(systemClock, PAUSE_MS);
    }
  };

  const work = (async () => {
    while (!isOver) {
      let socket: Socket | undefined;
      try {
        const [address] = await addressesOf(machines, name);
        if (address !== undefined) {
          socket = await openRedis(address);
          await writeOn(socket);
        }
      } catch {
        // Who is asked to write and does not is left; the name says whom to ask next.
      } finally {
        socket?.destroy();
      }

      await sleep(systemClock, PAUSE_MS);
    }
  })();

  return {
    acks,
    stop: async () => {
      isOver = true;
      await work;
      return { acks, attempts };
    },
  };
}
