import { notLeader } from "../../core/raft/proposals.ts";
import { type Clock, sleep } from "../../util/clock.ts";
import { createEventReader } from "../client/event-reader.ts";
import type { WatchMessage } from "../contract/watch.ts";
import type { Leading } from "../routes/leading.ts";
import { createWake } from "../routes/wake.ts";
import { followLeader } from "./leader-picture.ts";
import { createPicture } from "./picture.ts";

/** Longest time between two heartbeats, in milliseconds. */
const HEARTBEAT_MS = 10_000;
/** How long a new viewer waits for a leader, in milliseconds: longer than an election. */
const FIRST_MS = 3_000;
/** Time until the next leader is looked for, in milliseconds. */
const AGAIN_MS = 100;
/** A long answer is sent in pieces, so that little waits for a client that reads slowly. */
const PIECE_BYTES = 64 * 1024;

export interface WatchOptions {
  readonly clock: Clock;
  /** The leader's side, if this member leads. */
  leading(): Leading | undefined;
  /** Passes on what the leader sends to those who watch it, until that ends. Rejects if no leader can be reached. */
  watchLeader(write: (chunk: string) => void, signal: AbortSignal): Promise<void>;
  /** What this member knows without a leader. */
  agreed(): Pick<WatchMessage, "machines" | "units">;
}

/** Shows the cluster to any number of viewers. However many there are, this member watches the leader once. */
export interface Watch {
  /** Server-sent events, until `signal` is aborted. With `isDirect`, only while this member leads. */
  stream(isDirect: boolean, signal: AbortSignal): AsyncGenerator<string | Buffer>;
}

export function createWatch({ clock, leading, watchLeader, agreed }: WatchOptions): Watch {
  const picture = createPicture(clock);
  let viewers = 0;
  let over = new AbortController();

  const follow = async (signal: AbortSignal): Promise<void> => {
    while (!signal.aborted) {
      const here = leading();
      const reader = createEventReader();
      const read = (chunk: string): void => {
        if (signal.aborted) return;
        for (const { event, data } of reader.read(chunk)) picture.take(JSON.parse(data), event === "whole");
      };
      // Whatever ends it, viewers see that there is no leader, and the next try finds another one.
      await (here ? followLeader(here, picture, clock, signal) : watchLeader(read, signal)).catch(() => {});
      if (signal.aborted) return;
      picture.take({ leader: null });
      await sleep(clock, AGAIN_MS);
    }
  };
  const enter = (): void => {
    if (viewers++ > 0) return;
    over = new AbortController();
    void follow(over.signal);
  };
  const leave = (): void => {
    if (--viewers > 0) return;
    over.abort();
    picture.clear();
  };

  return {
    stream: async function* (isDirect, signal) {
      const isHere = () => !isDirect || leading() !== undefined;
      if (!isHere()) throw notLeader("");
      enter();
      const wake = createWake(picture.onChange, signal);
      try {
        const untilMs = clock.now() + FIRST_MS;
        while (picture.revision() === 0 && !signal.aborted) {
          if (clock.now() < untilMs) await wake.next(clock, untilMs - clock.now());
          else picture.take({ leader: null, ...agreed() }, true);
        }
        for (let seen = 0, beatMs = clock.now(); !signal.aborted && isHere(); ) {
          const messages = picture.since(seen);
          seen = picture.revision();
          for (const message of messages) yield* inPieces(message);
          await wake.next(clock, HEARTBEAT_MS - (clock.now() - beatMs));
          if (clock.now() - beatMs < HEARTBEAT_MS) continue;
          beatMs = clock.now();
          yield ": heartbeat\n\n";
        }
      } finally {
        wake.end();
        leave();
      }
    },
  };
}

function* inPieces(message: string | Buffer): Generator<string | Buffer> {
  if (typeof message === "string") return yield message;
  for (let at = 0; at < message.length; at += PIECE_BYTES) yield message.subarray(at, at + PIECE_BYTES);
}
