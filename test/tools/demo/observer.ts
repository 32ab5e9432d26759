import { once } from "node:events";
import type { Endpoint } from "../../../src/api/client/endpoint.ts";
import { count, type Visit } from "./counter.ts";
import { askMembers, knockEverywhere } from "./find-redis.ts";
import { stores } from "./store.ts";
import { createWriterWatch, watchWriters, worksOn } from "./writers.ts";

/** What the observer is told to watch: the first message that it gets. */
export interface Assignment {
  /** How it finds redis: by asking these members, or by knocking at these machines. */
  readonly find:
    | { readonly by: "asking"; readonly endpoints: readonly Endpoint[] }
    | { readonly by: "knocking"; readonly addresses: readonly string[] };
  /** The store's data directory: as the host sees it, or for `machines` as each of them does. */
  readonly dataDirectory: string;
  /** What counts; left out: redis. */
  readonly store?: keyof typeof stores;
  /** Their machine-ids, where each has the data on a file system of its own. */
  readonly machines?: readonly string[];
}

/** What it reports: each visit as it comes, and the sums when it is told to stop. */
export type Observation =
  | ({ readonly kind: "visit" } & Visit)
  | {
      readonly kind: "sums";
      readonly visits: number;
      readonly lost: number;
      readonly outageMs: number;
      readonly overlaps: number;
      /** Processes that wrote to the data, one after another or at once. */
      readonly writers: number;
    };

const LOOK_EVERY_MS = 25;

// A process of its own: what is done to machines must not delay what it measures.
const tell = (observation: Observation) => process.send?.(observation);

const [{ find, dataDirectory, store: name = "redis", machines }] = (await once(process, "message")) as [
  Assignment,
];

const store = stores[name];

const writers = machines
  ? watchWriters(store.process, worksOn(machines, dataDirectory))
  : createWriterWatch(dataDirectory);

const looking = setInterval(writers.look, LOOK_EVERY_MS);

const finder =
  find.by === "asking" ? askMembers(find.endpoints) : knockEverywhere(find.addresses, store.port);

/** The parent disconnects after the sums, so a visit that was still under way could not be sent. */
let isStopped = false;
const counting = count(finder, (visit) => isStopped || tell({ kind: "visit", ...visit }), store);
process.on("disconnect", () => process.exit(0));
process.on("SIGINT", () => {});

process.on("message", () => {
  clearInterval(looking);
  counting.stop();
  isStopped = true;

  tell({
    kind: "sums",
    visits: counting.visits(),
    lost: counting.lost(),
    outageMs: counting.outageMs(),
    overlaps: writers.overlaps(),
    writers: writers.seen(),
  });
});
