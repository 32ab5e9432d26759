// Commands that wait for the cluster, or print a stream, should outlast an election or the loss of a member. The
// helpers here poll an operation until it has a result, and reopen the streams of events and journals when they break.

import type { Client } from "../api/client/client.ts";
import { createEventReader } from "../api/client/event-reader.ts";
import { isTransient } from "../api/client/sender.ts";
import type { EventView } from "../api/contract/member.ts";
import { type Clock, sleep } from "../util/clock.ts";
import { describeError, FlotillaError } from "../util/error.ts";
import { showProgress, tell } from "./output/terminal.ts";
import type { Session } from "./session.ts";

/** An operation that is still in progress. */
export interface Pending<Result> {
  /** The line of progress for a terminal. */
  readonly progress?: string | undefined;
  /** The timeout starts again whenever this changes. */
  readonly stage?: string;
  /** Called when the timeout has expired. It throws, or returns the result. */
  readonly onTimeout?: () => Result;
}

/** Polls an operation of the cluster until it has a result, and shows its progress meanwhile. */
export async function follow<Result>(
  clock: Clock,
  {
    pauseMs,
    timeoutMs = Number.POSITIVE_INFINITY,
  }: { readonly pauseMs: number; readonly timeoutMs?: number },
  poll: () => Promise<{ readonly result: Result } | Pending<Result>>,
): Promise<Result> {
  let stage: string | undefined;
  let deadlineMs = clock.now() + timeoutMs;
  try {
    for (; ; await sleep(clock, pauseMs)) {
      const state = await poll();
      if ("result" in state) return state.result;

      if (state.stage !== stage) [stage, deadlineMs] = [state.stage, clock.now() + timeoutMs];
      if (state.onTimeout && clock.now() >= deadlineMs) return state.onTimeout();
      showProgress(state.progress);
    }
  } finally {
    showProgress(undefined);
  }
}

const AGAIN_MS = 1_000;

/** Reopens a stream whenever it ends, until Ctrl-C. A member that is down or has no leader may recover soon. */
export async function keepFollowing(
  signal: AbortSignal,
  follow: () => Promise<void>,
  onLost?: (error: unknown) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await follow();
    } catch (error) {
      const isLasting = error instanceof FlotillaError && !/^(endpoint-|no-leader)/.test(error.code);
      if (signal.aborted) return;
      if (isLasting) throw error;

      onLost?.(error);
    }

    await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
  }
}

/**
 * Follows events after this ID until Ctrl-C. Calls `onGap` when events were missed, and `onLost` once for each lost
 * connection.
 */
export function followEvents(
  client: Client,
  signal: AbortSignal,
  from: string | undefined,
  show: (event: EventView) => void,
  onGap: () => void,
  onLost?: (error: unknown) => void,
): Promise<void> {
  let after = from;
  let isConnected = true;

  const follow = (): Promise<void> => {
    const reader = createEventReader();
    return client.stream(
      "GET /v1/events/stream",
      (chunk) => {
        isConnected = true;
        for (const message of reader.read(chunk)) {
          if (message.event === "gap") onGap();
          else show(JSON.parse(message.data));

          after = message.id ?? after;
        }
      },
      { query: { after } },
    );
  };

  return keepFollowing(signal, follow, (error) => {
    if (isConnected) onLost?.(error);
    isConnected = false;
  });
}

/**
 * Reads a journal. With `follow` it continues on another member, and fails once every member has failed in a row. `createWriter`
 * is called for each connection, because a lost connection can end in the middle of a line.
 */
export async function readJournal(
  { client, clock, connection }: Pick<Session, "client" | "clock" | "connection">,
  query: Parameters<Client["journal"]>[0],
  createWriter: () => (chunk: string) => void,
): Promise<void> {
  const spares = query.follow ? (connection.others?.length ?? 0) : 0;
  let { lines } = query;
  for (let failures = 0; ; failures++) {
    const write = createWriter();
    try {
      return await client.journal({ ...query, lines }, (chunk) => {
        failures = 0;
        lines = 0;
        write(chunk);
      });
    } catch (error) {
      if (failures >= spares || !isTransient(error, true)) throw error;
      tell(`Warning: ${describeError(error)}; continuing on another member, some lines may be missing`);
      await sleep(clock, AGAIN_MS);
    }
  }
}
