import { createEventReader, type StreamMessage } from "../api/client/event-reader.ts";
import { takeMessage, unseenCluster, type WatchedCluster } from "../api/client/watched-cluster.ts";
import type { ErrorAnswer } from "../api/contract/common.ts";
import type { EventView } from "../api/contract/member.ts";
import type { Role } from "../core/cluster/credentials.ts";

/** Where the token is kept: for this tab only, and until it is closed. */
const PLACE = "flotilla-token";

/** Takes a token out of the address, `#token=SECRET`, before anything can log or copy it. */
export function takeTokenFromAddress(): void {
  const token = /^#token=([\w~.-]+)$/.exec(location.hash)?.[1];
  if (token === undefined) return;
  sessionStorage.setItem(PLACE, token);
  history.replaceState(null, "", location.pathname);
}

/** Undefined: none is needed where everybody may read, as on http://127.0.0.1. */
export const knownToken = (): string | undefined => sessionStorage.getItem(PLACE) ?? undefined;
export const keepToken = (token: string): void => sessionStorage.setItem(PLACE, token);

/** What the member answered instead of what was asked for. */
export class Refused extends Error {
  readonly status: number;
  readonly hint: string | undefined;

  constructor(status: number, message: string, hint?: string) {
    super(message);
    this.status = status;
    this.hint = hint;
  }
}

/** Sends a request with the token in a header: a page from elsewhere has no token, and could not set the header either. */
export async function send(path: string, options: RequestInit = {}): Promise<Response> {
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

export const read = async <Answer>(path: string): Promise<Answer> => (await send(path)).json();

/** Asks for a change. It is applied once, even if the browser sends it again. */
export async function change<Answer>(path: string, body: unknown): Promise<Answer> {
  const headers = { "Content-Type": "application/json", "Idempotency-Key": crypto.randomUUID() };
  return (await send(path, { method: "POST", headers, body: JSON.stringify(body) })).json();
}

/** Passes on the text of an answer as it comes. Resolves at its end; rejects after `silenceMs` without a word. */
export async function readOn(
  path: string,
  { signal, silenceMs }: { readonly signal: AbortSignal; readonly silenceMs: number },
  take: (text: string, response: Response) => void,
): Promise<void> {
  const over = new AbortController();
  const stop = () => over.abort();
  signal.addEventListener("abort", stop);
  let silence = setTimeout(stop, silenceMs);
  try {
    const response = await send(path, { signal: over.signal });
    const decoder = new TextDecoder();
    const reader = response.body?.getReader();
    for (let part = await reader?.read(); part && !part.done; part = await reader?.read()) {
      clearTimeout(silence);
      silence = setTimeout(stop, silenceMs);
      take(decoder.decode(part.value, { stream: true }), response);
    }
  } finally {
    clearTimeout(silence);
    signal.removeEventListener("abort", stop);
  }
}

/** A member sends something every ten seconds. Without a word for this time the connection is given up, in milliseconds. */
const SILENCE_MS = 15_000;
const AGAIN_MS = 1_000;
/** How many events the page keeps: as many as the cluster. */
const EVENTS_MAX = 1_000;

/** What the page knows, kept up to date by two streams of one member. */
export interface Live {
  readonly cluster: WatchedCluster;
  /** Oldest first. */
  readonly events: readonly EventView[];
  /** When the lease of each unreachable machine has certainly ended, in milliseconds since the epoch on the member's clock. */
  readonly deadlines: ReadonlyMap<string, number>;
  /** `first`: nothing is known yet · `lost`: the member does not answer · `refused`: it wants a token, or another one. */
  readonly state: "first" | "live" | "lost" | "refused";
  readonly role: Role;
  /** Why it is lost or refused. */
  readonly problem: string;
  /** Grows with everything that is new. */
  readonly version: number;
  /** The time on the member's clock, in milliseconds since the epoch. */
  nowMs(): number;
  end(): void;
}

export function connect(onNews: () => void): Live {
  const over = new AbortController();
  const cluster = unseenCluster();
  const deadlines = new Map<string, number>();
  let aheadMs = 0;
  const live = {
    ...{ cluster, deadlines, events: [] as EventView[], state: "first" as Live["state"], problem: "" },
    role: "read" as Role,
    version: 0,
    nowMs: () => Date.now() + aheadMs,
    end: () => over.abort(),
  };
  const news = (change: Partial<typeof live> = {}): void => {
    Object.assign(live, change);
    live.version++;
    onNews();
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
    path: () => string,
    take: (message: StreamMessage) => void,
    onOpen: (response: Response) => void,
  ): Promise<void> => {
    while (!over.signal.aborted) {
      const reader = createEventReader();
      let problem = "The connection was closed.";
      try {
        await readOn(path(), { signal: over.signal, silenceMs: SILENCE_MS }, (text, response) => {
          const messages = reader.read(text);
          for (const message of messages) take(message);
          if (messages.length > 0) onOpen(response);
        });
      } catch (error) {
        if (error instanceof Refused) problem = error.message;
        if (error instanceof Refused && (error.status === 401 || error.status === 403))
          return news({ state: "refused", problem });
      }
      if (over.signal.aborted) return;
      news({ state: live.state === "first" ? "first" : "lost", problem });
      await new Promise((resolve) => setTimeout(resolve, AGAIN_MS));
    }
  };
  const isRole = (text: string | null): text is Role =>
    text === "operate" || text === "admin" || text === "read";
  void follow(
    () => "/v1/watch",
    takeChange,
    ({ headers }) => {
      const given = headers.get("Flotilla-Role");
      news({ state: "live", problem: "", ...(isRole(given) ? { role: given } : {}) });
    },
  );
  const lastId = () => live.events.findLast(({ id }) => id !== undefined)?.id ?? "0.0";
  void follow(
    () => `/v1/events/stream?after=${lastId()}`,
    takeEvent,
    () => news(),
  );
  return live;
}
