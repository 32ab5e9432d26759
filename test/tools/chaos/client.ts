import { once } from "node:events";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { type Find, knockEverywhere } from "../demo/find-redis.ts";
import { askNumber, openRedis } from "../demo/redis.ts";
import { createWriterWatch, watchWriters, worksOn } from "../demo/writers.ts";
import { writeNumbers } from "./local-writer.ts";
import type { Reading } from "./stale.ts";

/** What the client is told: its first message. */
export interface Assignment {
  readonly addresses: readonly string[];
  /** redis's data directory, as the host sees it. */
  readonly dataDirectory: string;
  /** The redis on the machines' own disks. */
  readonly local: {
    readonly port: number;
    readonly dataDirectory: string;
    readonly machineIds: readonly string[];
  };
}

/** One write that redis acknowledged (at an instant of the clock that two processes share), or how many pairs of redis processes were seen on the data at once. */
export type Report =
  | { readonly kind: "ack"; readonly id: number; readonly host: string; readonly atMs: number }
  | ({ readonly kind: "reading" } & Reading)
  | { readonly kind: "overlaps"; readonly count: number; readonly seen: readonly number[] };

const LOOK_EVERY_MS = 200;
const PAUSE_MS = 20;

// A process of its own: what is done to machines must not delay what it measures.
const tell = (report: Report) => process.send?.(report, (error: Error | null) => error && process.exit(0));
process.on("disconnect", () => process.exit(0));
process.on("SIGINT", () => {});
const [{ addresses, dataDirectory, local }] = (await once(process, "message")) as [Assignment];

const watches = [
  createWriterWatch(dataDirectory),
  watchWriters("redis-server", worksOn(local.machineIds, local.dataDirectory)),
];

setInterval(() => {
  for (const watch of watches) watch.look();
  const count = watches.reduce((sum, watch) => sum + watch.overlaps(), 0);
  tell({ kind: "overlaps", count, seen: watches.map((watch) => watch.seen()) });
}, LOOK_EVERY_MS);

void writeNumbers(addresses, local.port, (reading) => tell({ kind: "reading", ...reading }));

let id = 0;

async function writeTo(host: string): Promise<void> {
  const socket = await openRedis(host);
  try {
    for (;;) {
      // Never the same id again: of one that nobody answered it is not known whether it was written.
      id++;
      await askNumber(socket, `RPUSH acks ${id}`);
      tell({ kind: "ack", id, host, atMs: systemClock.wall() });
      await sleep(systemClock, PAUSE_MS);
    }
  } finally {
    socket.destroy();
  }
}

const find: Find = knockEverywhere(addresses);

for (;;) {
  try {
    const host = await find();
    if (host !== undefined) await writeTo(host);
  } catch {
    // Expected while redis is away: it is looked for again.
  }

  await sleep(systemClock, PAUSE_MS);
}
