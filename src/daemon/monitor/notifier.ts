import * as http from "node:http";
import * as https from "node:https";
import { z } from "zod";
import { findProblems, noQuorum } from "../../api/contract/health.ts";
import { inTurns, type Leading } from "../../api/routes/leading.ts";
import { viewCluster } from "../../api/views/cluster.ts";
import { type EventId, formatId, isAfter, numbered, parseId } from "../../api/views/event.ts";
import type { Replica } from "../../core/cluster/apply.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { Disk } from "../../core/raft/disk.ts";
import type { Clock } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import type { Config } from "../config.ts";
import { createProblemTracker, type Notification, notificationOf } from "./notifications.ts";

export interface NotifierOptions {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  leading(): Leading | undefined;
}

export interface Notifier extends Pick<Outbox, "skipTo" | "report"> {
  /** Evaluates the health of the cluster, and sends the notifications that are due. */
  check(): Promise<void>;
  /** Stores the position of the outbox, so that a restart repeats no old events. */
  save(): Promise<void>;
}

export const progressFile = "webhook.json";
const progressSchema = z.object({ sinceMs: z.number(), notifiedUpTo: z.string() });

export async function openNotifier(
  webhook: NonNullable<Config["webhook"]>,
  disk: Disk,
  { consensus, replica, clock, log, leading }: NotifierOptions,
): Promise<Notifier> {
  const stored = await readProgress(disk, log);
  const sinceMs = stored?.sinceMs ?? clock.wall();
  let saved = stored?.notifiedUpTo;
  const track = createProblemTracker(consensus.id);
  const outbox = createOutbox({
    state: replica.state,
    clock,
    log,
    sinceMs,
    post: (batch) => postWebhook(webhook, consensus.id, batch),
  });
  outbox.skipTo(saved);
  return {
    skipTo: outbox.skipTo,
    report: outbox.report,
    check: async () => {
      const here = leading();
      const { leader, voters } = consensus.status();
      // A new member has no leader until it has been added to the cluster.
      const quorum = leader === undefined && voters.includes(consensus.id) ? [noQuorum] : [];
      const problems = here ? findProblems(await inTurns(viewCluster(here))) : quorum;
      outbox.add(track(problems, here !== undefined, clock.now(), clock.wall()));
      // A slow receiver must not delay the next check.
      void outbox.flush(here !== undefined);
    },
    save: async () => {
      const { notifiedUpTo } = outbox.report();
      if (notifiedUpTo === saved) return;
      await disk.replace(progressFile, Buffer.from(JSON.stringify({ sinceMs, notifiedUpTo })));
      saved = notifiedUpTo;
    },
  };
}

async function readProgress(disk: Disk, log: Log): Promise<z.infer<typeof progressSchema> | undefined> {
  try {
    const content = await disk.read(progressFile);
    return content && progressSchema.parse(JSON.parse(content.toString()));
  } catch (error) {
    log(
      "warning",
      `cannot read ${progressFile}, so earlier events will not be sent: ${describeError(error)}`,
    );
    return undefined;
  }
}

const BATCH_MAX = 100;
const QUEUE_MAX = 1_000;
const RETRY_MS_MAX = 60_000;

interface OutboxOptions {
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

type Outbox = ReturnType<typeof createOutbox>;

const TIMEOUT_MS = 10_000;
/** Chat services limit the length of a message. */
const LINES_MAX = 20;

/** Rejects unless the receiver answers with a status of 2xx. Errors never contain the URL's path, which is often a secret. */
export function postWebhook(
  { url, headers, label }: NonNullable<Config["webhook"]>,
  member: string,
  notifications: readonly Notification[],
): Promise<void> {
  const lines = notifications.map(
    ({ status, severity, message }) => `[${label}] ${status === "resolved" ? status : severity}: ${message}`,
  );
  const more = lines.length > LINES_MAX ? [`and ${lines.length - LINES_MAX} more`] : [];
  const text = [...lines.slice(0, LINES_MAX), ...more].join("\n");
  const signal = AbortSignal.timeout(TIMEOUT_MS);
  const options = {
    method: "POST",
    agent: false,
    signal,
    headers: { "content-type": "application/json", ...headers },
  };
  return new Promise((resolve, reject) => {
    const request = (new URL(url).protocol === "https:" ? https : http).request(url, options, (response) => {
      const { statusCode = 0 } = response.resume();
      if (statusCode >= 200 && statusCode < 300) resolve();
      else reject(new Error(`the receiver responded with status ${statusCode}`));
    });
    request.on("error", (error) =>
      reject(signal.aborted ? new Error(`no response within ${TIMEOUT_MS / 1000} s`) : error),
    );
    request.end(JSON.stringify({ cluster: label, member, text, notifications }));
  });
}
