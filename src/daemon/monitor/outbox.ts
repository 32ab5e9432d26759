import { type EventId, formatId, isAfter, numbered, parseId } from "../../api/views/event.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { Clock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import { type Notification, notificationOf } from "./notifications.ts";

const BATCH_MAX = 100;
const QUEUE_MAX = 1_000;
const RETRY_MS_MAX = 60_000;

export interface OutboxOptions {
  readonly state: Pick<ClusterState, "events" | "stays" | "machines">;
  readonly clock: Clock;
  readonly log: Log;
  /** Events from before this time, when the webhook was configured, are not sent. */
  readonly sinceMs: number;
  post(notifications: readonly Notification[]): Promise<void>;
}

/**
 * Delivers notifications at least once. Events need no queue: they are replicated, and the members share the position up to
 * which they were delivered, so a new leader continues there.
 */
export function createOutbox({ state, clock, log, sinceMs, post }: OutboxOptions) {
  const queue: Notification[] = [];
  let position: EventId = { index: 0, place: 0 };
  let error: string | undefined;
  let failures = 0;
  let nextMs = 0;

  const advance = (id: EventId | undefined): void => {
    if (id && isAfter(id, position)) position = id;
  };

  async function flush(isLeader: boolean): Promise<void> {
    if (clock.now() < nextMs) return;
    const events: Notification[] = [];
    let last: EventId | undefined;
    for (const { id, event } of isLeader ? numbered(state.events) : []) {
      const found = isAfter(id, position) && event.at >= sinceMs && notificationOf(state, event, id);
      last = id;
      if (found && events.push(found) === BATCH_MAX) break;
    }
    const problems = queue.splice(0, BATCH_MAX);
    nextMs = Number.POSITIVE_INFINITY;
    try {
      if (events.length + problems.length > 0) await post([...events, ...problems]);
      advance(last);
      error = undefined;
      failures = 0;
      nextMs = 0;
    } catch (cause) {
      queue.unshift(...problems);
      error = describeError(cause);
      if (failures === 0) log("warning", `webhook delivery failed and will be retried: ${error}`);
      nextMs = clock.now() + Math.min(RETRY_MS_MAX, 1_000 * 2 ** failures++);
    }
  }

  return {
    /** Sends one request, unless another is running or the backoff has not passed. */
    flush,
    add: (notifications: readonly Notification[]): void => {
      queue.push(...notifications);
      const dropped = queue.splice(0, Math.max(0, queue.length - QUEUE_MAX));
      if (dropped.length > 0)
        log("warning", `the webhook queue is full: ${dropped.length} notifications dropped`);
    },
    skipTo: (id: string | undefined): void => advance(parseId(id ?? "")),
    report: () => ({ notifiedUpTo: formatId(position), webhookError: error }),
  };
}

export type Outbox = ReturnType<typeof createOutbox>;
