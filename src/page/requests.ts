// The web UI's connection to a member. It keeps the user's token, sends requests, and follows the streams of changes
// and events. `connect` returns the `Live` object from which every page is drawn.

import { createEventReader, type StreamMessage } from "../api/client/event-reader.ts";
import {
  emptyCluster,
  takeMessage,
  type WatchedCluster,
  withoutObservations,
} from "../api/client/watched-cluster.ts";
import type { ErrorAnswer } from "../api/contract/common.ts";
import type { EventView } from "../api/contract/member.ts";
import type { Role } from "../core/cluster/credentials.ts";

/** The token is kept in session storage, so it is limited to this tab. */
const TOKEN_KEY = "flotilla-token";

/** Takes a token out of the address, `#token=SECRET`, before anything can log or copy it. */
export function takeTokenFromAddress(): void {
  const token = /^#token=([\w~.-]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return;

  sessionStorage.setItem(TOKEN_KEY, token);
  history.replaceState(null, "", location.pathname);
}

/** Undefined where anonymous reads are allowed, as on http://127.0.0.1. */
export const knownToken = (): string | undefined => sessionStorage.getItem(TOKEN_KEY) ?? undefined;
export const keepToken = (token: string): void => sessionStorage.setItem(TOKEN_KEY, token);

/** An error response from the member. */
class Refused extends Error {
  readonly status: number;
  readonly hint: string | undefined;

  constructor(status: number, message: string, hint?: string) {
    super(message);
    this.status = status;
    this.hint = hint;
  }
}

/** Sends the token in a header, which a page of another origin cannot do. */
async function send(path: string, options: RequestInit = {}): Promise<Response> {
  const token = knownToken();
  const response = await fetch(path, {
    ...options,
    cache: "no-store",
    credentials: "omit",
    headers: { ...options.headers, ...(token === undefined ? {} : { Authorization: `Bearer ${token}` }) },
  });
  if (response.ok) return response;

  const answer: Partial<ErrorAnswer> = await response.json().catch(() => ({}));
  throw new Refused(response.status, answer.error?.message ?? response.statusText, answer.error?.hint);
}

export const describeFailure = (error: unknown): string =>
  `${(error as Error).message}.${error instanceof Refused && error.hint ? ` Hint: ${error.hint}` : ""}`;

export const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));

const ANSWER_MS = 20_000;

export const get = async <Answer>(path: string): Promise<Answer> =>
  (await send(path, { signal: AbortSignal.timeout(ANSWER_MS) })).json();

/** Asks for a change. It is applied once, even if the browser sends it again. */
export async function change<Answer>(path: string, body: unknown): Promise<Answer> {
  // If other tabs have taken all connections, the browser would send the change at some later time.
  await get("/v1/version");

  const headers = { "Content-Type": "application/json", "Idempotency-Key": crypto.randomUUID() };
  return (await send(path, { method: "POST", headers, body: JSON.stringify(body) })).json();
}

/** Passes the response to `take` as it arrives. Resolves at its end, and rejects after `silenceMs` without data. */
export async function readStream(
  path: string,
  { signal, silenceMs }: { readonly signal: AbortSignal; readonly silenceMs?: number },
  take: (text: string, response: Response) => void,
): Promise<void> {
  const over = new AbortController();
  const stop = () => over.abort();
  signal.addEventListener("abort", stop);

  const arm = () => silenceMs && setTimeout(stop, silenceMs);
  let silence = arm();
  try {
    const response = await send(path, { signal: over.signal });
    const decoder = new TextDecoder();
    const reader = response.body?.getReader();

    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      clearTimeout(silence);
      silence = arm();
      take(decoder.decode(part.value, { stream: true }), response);
    }
  } finally {
    clearTimeout(silence);
    signal.removeEventListener("abort", stop);
  }
}

/** The stream of changes has a heartbeat every two seconds, and that of events every ten. */
const SILENCE_MS = { changes: 7_000, events: 15_000 };
const RETRY_MS = 1_000;

/** How many events the page keeps: as many as the cluster. */
const EVENTS_MAX = 1_000;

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
  /** Increases with each change. */
  readonly version: number;
  /** The time on the member's clock, in milliseconds since the epoch. */
  nowMs(): number;
  end(): void;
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

  const takeEvent = ({ event, data }: StreamMessage): void => {
    if (event === "gap") live.events = [];
    else live.events = [...live.events, JSON.parse(data) as EventView].slice(-EVENTS_MAX);
  };

  const follow = async (
    stream: keyof typeof SILENCE_MS,
    path: () => string,
    take: (message: StreamMessage) => void,
    onOpen: (response: Response) => void,
  ): Promise<void> => {
    while (!over.signal.aborted) {
      const reader = createEventReader();
      let problem = "";
      try {
        await readStream(path(), { signal: over.signal, silenceMs: SILENCE_MS[stream] }, (text, response) => {
          const messages = reader.read(text);
          for (const message of messages) take(message);
          if (messages.length > 0) onOpen(response);
          if (stream === "events") return;

          live.heardMs = live.nowMs();
          if (live.isCurrent) live.ledMs = live.heardMs;
        });
      } catch (error) {
        if (error instanceof Refused) problem = error.message;
        if (error instanceof Refused && (error.status === 401 || error.status === 403)) {
          return update({ state: "refused", problem });
        }
      }

      if (over.signal.aborted) return;
      if (stream === "changes") update({ state: live.state === "first" ? "first" : "lost", problem });
      await pause(RETRY_MS);
    }
  };

  const isRole = (text: string | null): text is Role =>
    text === "operate" || text === "admin" || text === "read";

  void follow(
    "changes",
    () => "/v1/watch",
    takeChange,
    ({ headers }) => {
      const given = headers.get("Flotilla-Role");
      update({ state: "live", problem: "", ...(isRole(given) ? { role: given } : {}) });
    },
  );

  const lastId = () => live.events.findLast(({ id }) => id !== undefined)?.id ?? "0.0";
  void follow(
    "events",
    () => `/v1/events/stream?after=${lastId()}`,
    takeEvent,
    () => update(),
  );

  return live;
}
