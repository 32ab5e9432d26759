import type { Occurrence } from "./event-kinds.ts";
import type { ClusterState } from "./state.ts";

/** The least number of events that the state keeps. */
export const EVENTS_MAX = 1000;

/** One line of the cluster's history, as it is stored. `worded` gives its sentence. */
export type ClusterEvent = StructuredEvent | WordedEvent;

interface EventHeader {
  /** Index of the Raft entry that brought it. */
  readonly index: number;
  /** Milliseconds since the epoch on the proposer's clock, for people. */
  readonly at: number;
  readonly machine?: string;
  readonly unit?: string;
}

/** An event as it is stored from format 11 on. */
export type StructuredEvent = EventHeader & Occurrence;

/** An event as people read it, and as earlier formats stored it. */
export interface WordedEvent extends EventHeader {
  readonly kind: string;
  readonly message: string;
}

export function record(state: ClusterState, event: ClusterEvent): void {
  const { events } = state;
  events.push(event);
  if (events.length <= EVENTS_MAX) return;
  // The events of one entry go together, because their ids count within the entry.
  const next = events.findIndex(({ index }) => index !== events[0]?.index);
  if (next > 0 && events.length - next >= EVENTS_MAX) events.splice(0, next);
}
