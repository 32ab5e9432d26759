// The web UI's connection to a member. It keeps the user's token, sends requests, and follows the streams of changes
// and events. `connect` returns the `Live` object from which every page is drawn.

import { refusal } from "../api/client/connection-errors.ts";
import { createEventReader, type StreamMessage } from "../api/client/event-reader.ts";
import {
  emptyCluster,
  takeMessage,
  type WatchedCluster,
  withoutObservations,
} from "../api/client/watched-cluster.ts";
import type { EventView } from "../api/contract/member.ts";
import type { Role } from "../core/cluster/credentials.ts";
import { describeError, FlotillaError } from "../util/error.ts";

/** It ends with the last tab that has it. Empty where anonymous reads are allowed, as on http://127.0.0.1. */
export const knownToken = (): string => sessionStorage.getItem("flotilla-token") ?? "";

/** A header cannot hold other characters, and the member refuses what remains. */
export const keepToken = (token: string): void =>
  sessionStorage.setItem("flotilla-token", token.replace(/[^!-~]/g, "?"));

/** Sends the token in a header, which a page of another origin cannot do. */
export async function send(path: string, options: RequestInit): Promise<Response> {
  const token = knownToken();
  const response = await fetch(path, {
    ...options,
    cache: "no-store",
    credentials: "omit",
    headers: { ...options.headers, ...(token && { Authorization: `Bearer ${token}` }) },
  });
  if (response.ok) return response;

  throw refusal(response.status, await response.text());
}

export const describeFailure = (error: unknown): string =>
  describeError(error) + (error instanceof FlotillaError && error.hint ? `\nHint: ${error.hint}` : "");

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

export const ANSWER_MS = 30_000;

export const get = async <Answer>(path: string): Promise<Answer> =>
  (await send(path, { signal: AbortSignal.timeout(ANSWER_MS) })).json();

/** Passes the response to `take` as it arrives. Resolves at its end, and rejects after `silenceMs` without data. */
export async function readStream(
  path: string,
  { signal, silenceMs }: { readonly signal: AbortSignal; readonly silenceMs?: number },
  take: (text: string, response: Response) => void,
): Promise<void> {
  const silent = new AbortController();
  const arm = () => silenceMs && setTimeout(() => silent.abort(), silenceMs);
  let silence = arm();

  const response = await send(path, { signal: AbortSignal.any([signal, silent.signal]) });
  const write = (text: string): void => {
    clearTimeout(silence);
    silence = arm();
    take(text, response);
  };

  await response.body?.pipeThrough(new TextDecoderStream()).pipeTo(new WritableStream({ write }));
}

/** The stream of changes has a heartbeat every two seconds, and that of events every ten. */
const SILENCE_MS = { changes: 7_000, events: 15_000 };
const RETRY_MS = 1_000;

/** How many events the page keeps: as many as the cluster. */
const EVENTS_MAX = 1_000;
const order = new Intl.Collator("en", { numeric: true });

/** What the page knows, kept up to date by two streams of one member. */
export interface Live {
  /** Its states are unknown unless `isCurrent`. */
  readonly cluster: WatchedCluster;
  /** Whether a member answers, and reaches a leader. */
  readonly isCurrent: boolean;
  /** When a member last answered, and when one last had a leader; 0: never. */
  readonly heardMs: number;
  readonly ledMs: number;
  /** Oldest first. */
  readonly events: readonly EventView[];
  /** When the lease of each unreachable machine has certainly ended, in milliseconds since the epoch on the member's clock. */
  readonly deadlines: ReadonlyMap<string, number>;
  /** `first`: nothing is known yet. `lost`: the member does not respond. `refused`: a valid token is required. */
  readonly state: "first" | "live" | "lost" | "refused";
  readonly role: Role;
  /** Why it is lost or refused. */
  readonly problem: string;
  readonly code?: string;
  /** Increases with each change. */
  readonly version: number;
  /** The time on the member's clock, in milliseconds since the epoch. */
  nowMs(): number;
  end(): void;
}

/** What a stream has brought. Without `messages` it has ended, and `problem` may say why. */
interface News extends Partial<Pick<Live, "role" | "problem" | "code">> {
  readonly stream: keyof typeof SILENCE_MS;
  readonly messages?: readonly StreamMessage[];
}

/** Follows a stream from its beginning, until `signal` ends that. */
async function follow(
  stream: News["stream"],
  signal: AbortSignal,
  share: (news: News) => void,
): Promise<void> {
  for (let after = "0.0"; !signal.aborted; await pause(RETRY_MS)) {
    const reader = createEventReader();
    const take = (text: string, { headers }: Response): void => {
      const messages = reader.read(text);
      after = messages.at(-1)?.id ?? after;
      share({ stream, messages, role: headers.get("Flotilla-Role") as Role });
    };

    const path = stream === "events" ? `/v1/events/stream?after=${after}` : "/v1/watch";
    const error = await readStream(path, { signal, silenceMs: SILENCE_MS[stream] }, take).catch(
      (error) => error,
    );
    const { code = "", message = "" } = error instanceof FlotillaError ? error : {};
    if (!signal.aborted) share({ stream, code, problem: message });
  }
}

/**
 * All tabs share six connections to a server. One of those with the same token therefore reads the streams, and passes
 * them on. A new tab takes over, because it needs their beginning, and so does one that has heard nothing.
 */
function shareStreams(over: AbortSignal, take: (news: News) => void): void {
  const name = `streams ${knownToken()}`;
  const tabs = new BroadcastChannel(name);
  let turn = new AbortController();
  let heardMs = Date.now();

  // Timers stand still while a tab is frozen or the computer sleeps.
  const check = (): void => {
    if (Date.now() - heardMs < SILENCE_MS.changes + 3 * RETRY_MS) return;

    heardMs = Date.now();
    take({ stream: "changes" });
    lead(true);
  };
  const timer = setInterval(check, RETRY_MS);

  const hear = (news: News): void => {
    check();
    heardMs = Date.now();
    take(news);
  };

  const share = (news: News): void => {
    tabs.postMessage(news);
    hear(news);
  };

  const lead = (steal: boolean): void => {
    turn.abort();
    turn = new AbortController();
    const signal = AbortSignal.any([over, turn.signal]);

    navigator.locks
      .request(name, steal ? { steal } : { signal }, () =>
        Promise.all([follow("changes", signal, share), follow("events", signal, share)]),
      )
      .catch(() => signal.aborted || lead(false));
  };

  tabs.onmessage = ({ data }) => hear(data);
  over.onabort = () => {
    tabs.close();
    clearInterval(timer);
  };
  lead(true);
}

export function connect(onChange: () => void): Live {
  const over = new AbortController();
  const cluster = emptyCluster();
  const deadlines = new Map<string, number>();
  let aheadMs = 0;

  const live = {
    ...{ cluster, deadlines, events: [] as EventView[], state: "first" as Live["state"], problem: "" },
    ...{ isCurrent: false, heardMs: 0, ledMs: 0 },
    role: "read" as Role,
    version: 0,
    nowMs: () => Date.now() + aheadMs,
    end: () => over.abort(),
  };

  const update = (change: Partial<typeof live> = {}): void => {
    Object.assign(live, change);
    live.isCurrent = live.state === "live" && cluster.leader !== null;
    live.cluster = live.isCurrent ? cluster : withoutObservations(cluster);
    live.version++;
    onChange();
  };

  const takeChange = (message: StreamMessage): void => {
    const before = new Map(cluster.machines);
    takeMessage(cluster, message);
    aheadMs = cluster.atMs - Date.now();

    for (const [id, machine] of cluster.machines) {
      if (machine.takeoverInMs === null) deadlines.delete(id);
      else if (before.get(id) !== machine) deadlines.set(id, cluster.atMs + machine.takeoverInMs);
    }
  };

  // The events begin again when another tab takes over. A gap has no ID, and so replaces them all.
  const takeEvent = ({ id = "", data }: StreamMessage): void => {
    const last = live.events.findLastIndex((one) => order.compare(one.id ?? "", id) < 0);
    live.events = id ? [...live.events.slice(0, last + 1), JSON.parse(data)].slice(-EVENTS_MAX) : [];
  };

  shareStreams(over.signal, ({ stream, messages, ...news }) => {
    if (/^(key-required|unauthenticated|token-|forbidden)/.test(news.code ?? "")) {
      over.abort();
      return update({ state: "refused", ...news });
    }

    if (stream === "events") {
      messages?.forEach(takeEvent);
      return messages?.length && update();
    }

    if (!messages) return update({ state: live.state === "first" ? "first" : "lost", ...news });

    // A new tab may hear the end of the former stream before its own has begun.
    if (live.state !== "live" && messages[0]?.event !== "whole") return;

    messages.forEach(takeChange);
    if (messages.length > 0) update({ state: "live", problem: "", ...news });
    live.heardMs = live.nowMs();
    if (live.isCurrent) live.ledMs = live.heardMs;
  });

  return live;
}
