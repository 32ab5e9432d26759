// Sends the cluster's events to a client as they happen. Each has an ID that is the same on every member, so a client
// can resume on another member without missing one. local.ts declares the route.

import { EVENTS_MAX } from "../../core/cluster/events.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { Clock } from "../../util/clock.ts";
import { FlotillaError } from "../../util/error.ts";
import { type EventId, formatId, isAfter, numbered, parseId, viewEvent } from "../views/event.ts";

/** Lets a stream wait for the next change. */
export interface Wake {
  /** Resolves after a change that came since the last call, or after `limitMs`. */
  next(clock: Clock, limitMs: number): Promise<void>;
  end(): void;
}

/** A change that occurs while the stream is not waiting is remembered. */
export function createWake(onChange: (listener: () => void) => () => void, signal: AbortSignal): Wake {
  let isDue = false;
  let go = () => {};

  const wake = () => {
    isDue = true;
    go();
  };

  const stop = onChange(wake);
  signal.addEventListener("abort", wake);

  return {
    next: async (clock, limitMs) => {
      if (!isDue && !signal.aborted) {
        await new Promise<void>((resolve) => {
          const cancel = clock.after(Math.max(0, limitMs), resolve);
          go = () => {
            cancel();
            resolve();
          };
        });
      }

      isDue = false;
    },
    end: () => {
      stop();
      signal.removeEventListener("abort", wake);
    },
  };
}

/** Longest time between two heartbeats, in milliseconds. */
const HEARTBEAT_MS = 10_000;

/** How long a member may take to catch up with an id that the client got from another member, in milliseconds. */
const CATCH_UP_MS = 5_000;

/** The history of events, as this member knows it. */
export interface History {
  readonly state: Pick<ClusterState, "events" | "machines" | "stays">;
  /** Index of the newest entry that this member has applied. */
  applied(): number;
  /** Whether this member receives new events: it leads, or it has a leader. */
  isCurrent(): boolean;
  onChange(listener: () => void): () => void;
}

export interface Following {
  /** The id of the last event that the client has; undefined: it wants only new ones. */
  readonly after: string | undefined;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Streams the history as server-sent events, each with its id. If events are missing after the client's last one, an event `gap`
 * says so. The stream ends when the client leaves or loses its access, and when this member has no leader: the client then asks
 * another member.
 */
export async function* streamEvents(history: History, following: Following): AsyncGenerator<string> {
  const { clock, signal } = following;
  const wake = createWake(history.onChange, signal);
  try {
    yield "retry: 1000\n\n";
    let last = await startOf(history, following, wake);
    for (let beatMs = clock.now(); !signal.aborted;) {
      const all = numbered(history.state.events);
      const oldest = all[0]?.id;
      if (last === undefined || isGap(history, last, oldest)) {
        yield frame({ event: "gap", data: { oldest: oldest ? formatId(oldest) : null } });
        last = { index: 0, place: 0 };
      }

      for (const { id, event } of all) {
        if (isAfter(id, last)) yield frame({ id: formatId(id), data: viewEvent(history.state, event, id) });
      }

      last = all.at(-1)?.id ?? last;
      await wake.next(clock, HEARTBEAT_MS - (clock.now() - beatMs));
      if (clock.now() - beatMs < HEARTBEAT_MS) continue;

      beatMs = clock.now();
      if (!history.isCurrent()) return;
      yield ": heartbeat\n\n";
    }
  } finally {
    wake.end();
  }
}

/** The id to continue after. Undefined: this member does not know what came after the client's id. */
async function startOf(
  history: History,
  { after, clock }: Following,
  wake: Wake,
): Promise<EventId | undefined> {
  if (after === undefined) return numbered(history.state.events).at(-1)?.id ?? { index: 0, place: 0 };

  const given = parseId(after);
  if (!given) throw new FlotillaError("event-id-malformed", `invalid event ID ${JSON.stringify(after)}`);

  for (const untilMs = clock.now() + CATCH_UP_MS; history.applied() < given.index;) {
    if (clock.now() >= untilMs) return undefined;
    await wake.next(clock, untilMs - clock.now());
  }

  return given;
}

/** Only a full history has dropped events. */
const isGap = (history: History, last: EventId, oldest: EventId | undefined): boolean =>
  history.state.events.length >= EVENTS_MAX && oldest !== undefined && last.index < oldest.index;

/** One server-sent event. It fits on one line, because JSON has no line breaks. */
const frame = ({ id, event, data }: { id?: string; event?: string; data: unknown }): string =>
  `${id === undefined ? "" : `id: ${id}\n`}${event === undefined ? "" : `event: ${event}\n`}data: ${JSON.stringify(data)}\n\n`;
