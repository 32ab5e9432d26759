// Delivers the cluster's alerts to the webhook. Leaders change, and the receiver may be down, so a notification is
// first stored in a ledger and removed only after it was sent. incidents.ts decides what to announce; this file keeps
// the ledger and makes the HTTP calls.

import * as http from "node:http";
import * as https from "node:https";
import { stripVTControlCharacters } from "node:util";
import pLimit from "p-limit";
import { z } from "zod";
import { findProblems } from "../../api/contract/health.ts";
import { inTurns, type Leading } from "../../api/routes/leading.ts";
import { viewCluster } from "../../api/views/cluster.ts";
import { type EventId, formatId, isAfter, numbered, parseId } from "../../api/views/event.ts";
import type { Replica } from "../../core/cluster/apply.ts";
import { resultOf } from "../../core/leader/propose.ts";
import type { Consensus } from "../../core/raft/consensus.ts";
import type { Disk } from "../../core/raft/disk.ts";
import {
  emptyLedger,
  type Incident,
  type Ledger,
  type LedgerUpdate,
  type Notification,
  OUTBOX_MAX,
  updateLedger,
} from "../../features/incidents/state.ts";
import { type Clock, sleep } from "../../util/clock.ts";
import { describeError } from "../../util/error.ts";
import type { Log } from "../../util/log.ts";
import type { Config } from "../config.ts";
import { createIncidentTracker, type Observation } from "./incidents.ts";
import { alertOfEvent, comparedLossAt, downtimeStartOf } from "./notifications.ts";
import { createQuorumObserver } from "./quorum.ts";
import { subjectsOf } from "./subjects.ts";

export interface NotifierOptions {
  readonly consensus: Consensus;
  readonly replica: Replica;
  readonly clock: Clock;
  readonly log: Log;
  leading(): Leading | undefined;
}

export interface Notifier {
  /** On the leader: evaluates the health of the cluster, and queues the notifications that are due. */
  check(): Promise<void>;
  /** The same for quorum, on every member. It is separate, because `check` may be waiting for a quorum. */
  checkQuorum(): Promise<void>;
  /** Sends the queued notifications, unless the backoff after a failure has not passed. */
  deliver(): Promise<void>;
  /** Stores the position in the events and this member's own alerts, so that it continues with both after a restart. */
  save(): Promise<void>;
  /** Another member has delivered the events up to this ID. */
  skipTo(id: string | undefined): void;
  report(): { readonly notifiedUpTo: string; readonly webhookError: string | undefined };
}

export const progressFile = "webhook.json";

/** The progress file of the member that ran here before a rescue. Its alerts still count, but not its position in the events. */
export const rescuedProgressFile = "webhook-rescued.json";

const progressSchema = z.object({
  sinceMs: z.number(),
  notifiedUpTo: z.string(),
  incidents: z.array(z.tuple([z.string(), z.custom<Incident>()])).default([]),
  outbox: z.array(z.custom<Notification>()).default([]),
});

const BATCH_MAX = 100;
const RETRY_MS_MAX = 60_000;

/** How long an alert waits to be stored. A disk that hangs must not hold it back. */
const SAVE_MS_MAX = 2_000;

/** A ledger, with the means to change it. */
interface Store {
  readonly ledger: Ledger;
  update(update: LedgerUpdate): Promise<unknown>;
}

function storeInMemory(ledger: Ledger = emptyLedger()): Store {
  return { ledger, update: async (update) => updateLedger(ledger, update) };
}

/** A notification is committed before it is sent, and removed afterwards, so a new leader neither loses nor recreates it. */
export async function openNotifier(
  webhook: NonNullable<Config["webhook"]>,
  disk: Disk,
  { consensus, replica, clock, log, leading }: NotifierOptions,
): Promise<Notifier> {
  const stored = await readProgress(disk, progressFile, log);
  const alerts = stored ?? (await readProgress(disk, rescuedProgressFile, log));
  const sinceMs = stored?.sinceMs ?? clock.wall();
  let saved = JSON.stringify(stored);
  const inTurn = pLimit(1);
  const { state } = replica;
  const observeQuorum = createQuorumObserver(consensus, clock);
  const trackQuorum = createIncidentTracker(consensus.id);
  let trackCluster = createIncidentTracker(consensus.id);
  const sender = createSender((batch) => postWebhook(webhook, consensus.id, batch), clock, log);

  const quorum = storeInMemory({
    incidents: new Map(alerts?.incidents),
    outbox: alerts?.outbox ?? [],
    lastAlertId: null,
  });

  let position: EventId = { index: 0, place: 0 };

  const skipTo = (text: string | undefined): void => {
    const id = parseId(text ?? "");
    if (id && isAfter(id, position)) position = id;
  };

  const replicated = ({ leader }: Leading): Store => ({
    ledger: state,
    update: async (update) => resultOf(await leader.propose({ kind: "incidents-changed", ...update })),
  });

  function newEvents({ lastAlertId }: Ledger): Observation["events"] {
    const last = parseId(lastAlertId ?? "") ?? position;
    return numbered(state.events)
      .filter(({ id, event }) => isAfter(id, position) && isAfter(id, last) && event.at >= sinceMs)
      .flatMap(({ id, event }) => {
        const alert = alertOfEvent(state, event, id);
        return alert ? { alert, since: downtimeStartOf(state, event), lostAt: comparedLossAt(event) } : [];
      })
      .slice(0, BATCH_MAX);
  }

  async function record(store: Store, update: LedgerUpdate): Promise<void> {
    const { incidents = [], notifications = [] } = update;
    const dropped = store.ledger.outbox.length + notifications.length - OUTBOX_MAX;
    if (dropped > 0) log("warning", `the webhook queue is full: ${dropped} notifications dropped`);
    if (incidents.length + notifications.length > 0 || update.lastAlertId) await store.update(update);
  }

  async function save(): Promise<void> {
    const { incidents, outbox } = quorum.ledger;
    const text = JSON.stringify({
      sinceMs,
      notifiedUpTo: formatId(position),
      incidents: [...incidents],
      outbox,
    });
    if (text === saved) return;

    await disk.replace(progressFile, Buffer.from(text));
    saved = text;
  }

  skipTo(stored?.notifiedUpTo);
  return {
    skipTo,
    report: () => ({ notifiedUpTo: formatId(position), webhookError: sender.error() }),
    check: async () => {
      const here = leading();
      if (!here) {
        trackCluster = createIncidentTracker(consensus.id);
        return;
      }

      const cluster = await inTurns(viewCluster(here));
      const store = replicated(here);
      const { ledger } = store;
      const [nowMs, wallMs] = [clock.now(), clock.wall()];
      const subjects = subjectsOf(cluster, here.leader.view, wallMs);

      // An alert about this member's own calls could arrive only when it is no longer true.
      const problems = findProblems(cluster).filter(
        ({ kind, member }) => kind !== "webhook-failing" || member !== consensus.id,
      );

      const events = newEvents(ledger);
      const hasUnsent =
        ledger.outbox.length > 0 ||
        [...ledger.incidents.values()].some(({ held: deferred }) => deferred.length > 0);

      // An event must not be judged again after the history that explains it has expired.
      if (events.length === 0 && !hasUnsent) skipTo(formatId(numbered(state.events).at(-1)?.id ?? position));
      const { ttlMs } = state.lease;
      await record(store, trackCluster(ledger, { subjects, problems, events, nowMs, wallMs, ttlMs }));
    },
    checkQuorum: () => record(quorum, trackQuorum(quorum.ledger, observeQuorum(state.lease.ttlMs))),
    deliver: async () => {
      // The fence may be about to reboot this machine. The periodic `save` reports a failure.
      if (quorum.ledger.outbox.length > 0) {
        await Promise.race([Promise.allSettled([inTurn(save)]), sleep(clock, SAVE_MS_MAX)]);
      }

      const here = leading();
      return sender.flush([quorum, ...(here ? [replicated(here)] : [])]);
    },
    save: () => inTurn(save),
  };
}

async function readProgress(
  disk: Disk,
  file: string,
  log: Log,
): Promise<z.infer<typeof progressSchema> | undefined> {
  try {
    const content = await disk.read(file);
    return content && progressSchema.parse(JSON.parse(content.toString()));
  } catch (error) {
    log("warning", `cannot read ${file}, so earlier events will not be sent: ${describeError(error)}`);
    return undefined;
  }
}

interface Sender {
  flush(stores: readonly Store[]): Promise<void>;
  error(): string | undefined;
}

function createSender(
  post: (batch: readonly Notification[]) => Promise<void>,
  clock: Clock,
  log: Log,
): Sender {
  let failure: { readonly error: string; readonly count: number; readonly retryMs: number } | undefined;

  async function send(store: Store): Promise<void> {
    const batch = store.ledger.outbox.slice(0, BATCH_MAX);
    if (clock.now() < (failure?.retryMs ?? 0)) return;

    try {
      await post(batch);
    } catch (cause) {
      const [error, count] = [describeError(cause), failure?.count ?? 0];
      if (count === 0) log("warning", `webhook delivery failed and will be retried: ${error}`);

      failure = {
        error,
        count: count + 1,
        retryMs: clock.now() + Math.min(RETRY_MS_MAX, 1_000 * 2 ** count),
      };

      return;
    }

    failure = undefined;
    await store.update({ delivered: batch.map(({ id }) => id) });
  }

  return {
    error: () => failure?.error,
    flush: async (stores) => {
      const waiting = stores.filter(({ ledger }) => ledger.outbox.length > 0);
      if (waiting.length === 0) failure = undefined;
      for (const store of waiting) await send(store);
    },
  };
}

const TIMEOUT_MS = 10_000;

/** Chat services limit the length of a message. */
const LINES_MAX = 20;

/**
 * A message may quote a service's answer to its health check. Chat services would interpret mentions and links in it;
 * a space of zero width breaks those.
 */
const withoutMarkup = (message: string): string =>
  stripVTControlCharacters(message)
    .replace(/\p{Cc}+/gu, " ")
    .replaceAll("<", "&lt;")
    .replace(/(?<![\w*])@|@(?=(channel|here|all|everyone)\b(?!\.\w))|\](?=\()/gi, "$&\u200b");

/** Rejects unless the receiver answers with a status of 2xx. Errors never contain the URL's path, which is often a secret. */
export function postWebhook(
  { url, headers, label }: NonNullable<Config["webhook"]>,
  member: string,
  notifications: readonly Notification[],
): Promise<void> {
  const all = notifications.map(
    ({ status, severity, message }) =>
      `[${label}] ${status === "resolved" ? status : severity}: ${withoutMarkup(message)}`,
  );

  // The end of an outage resolves each of its alerts with the same message.
  const lines = all.filter((line, index) => line !== all[index - 1]);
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
