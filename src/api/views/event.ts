// Turns the events of the replicated state into those of the API. Each gets an id that is the same on every member, so
// that a client can continue from it after a change of leader.

import type { ClusterEvent } from "../../core/cluster/events.ts";
import { worded } from "../../core/cluster/events.ts";
import { givenName, nameMachines } from "../../core/cluster/machine-names.ts";
import { describeProof } from "../../core/cluster/placement-history.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { EventView } from "../contract/member.ts";

/** An event's position in the history: the index of its Raft entry, and its place among the events of that entry. */
export interface EventId {
  readonly index: number;
  readonly place: number;
}

export const formatId = ({ index, place }: EventId): string => `${index}.${place}`;

/** Undefined: the text is not an id. */
export function parseId(text: string): EventId | undefined {
  const [, index, place] = /^(\d{1,15})\.(\d{1,6})$/.exec(text) ?? [];
  return index === undefined ? undefined : { index: Number(index), place: Number(place) };
}

export const isAfter = (one: EventId, other: EventId): boolean =>
  one.index > other.index || (one.index === other.index && one.place > other.place);

/**
 * Events with their ids, which are the same on every member. A restored cluster counts its entries from the start again: events
 * from the cluster before have no ids, and are left out.
 */
export function numbered(
  events: readonly ClusterEvent[],
): { readonly id: EventId; readonly event: ClusterEvent }[] {
  const begin = events.findLastIndex((event, at) => event.index < (events[at - 1]?.index ?? 0));
  let before: EventId = { index: 0, place: -1 };
  return events.slice(Math.max(0, begin)).map((event) => {
    const place = event.index === before.index ? before.place + 1 : 0;
    before = { index: event.index, place };
    return { id: before, event };
  });
}

type Context = Pick<ClusterState, "machines" | "stays">;

/** The stored fields that clients need, so that none has to read the message. */
function fieldsOf({ machines, stays }: Context, event: ClusterEvent): Partial<EventView> {
  if ("message" in event) return {};

  switch (event.kind) {
    case "suspect": {
      const reason = nameMachines(event.reason.replace(`${event.machine}: `, ""), machines);
      return { reason, ...(event.silentSince !== undefined && { since: event.silentSince }) };
    }
    case "released":
      return { proof: event.proof.kind, proven: nameMachines(describeProof(event.proof), machines) };
    case "desired":
      return event.from === "launched" && event.to !== "launched" ? { isStop: true } : {};
    case "moving": {
      const isFailover = stays
        .get(event.unit)
        ?.some(({ leaving }) => leaving?.at === event.at && leaving.isFailover);
      return { ...(event.failure && { failure: event.failure }), ...(isFailover && { isFailover }) };
    }
    case "restarted":
      return event.fencedAt === undefined ? {} : { since: event.fencedAt };
    case "recovered":
      return { since: event.at - event.downMs, ...(event.isLowerBound && { isLowerBound: true }) };
    default:
      return {};
  }
}

/**
 * An event as the API shows it. Its id is the same on every member, and never changes. Machines have their current names, so that
 * people find an old event by the name that they type today.
 */
export function viewEvent(state: Context, stored: ClusterEvent, id: EventId | undefined): EventView {
  const { machines } = state;
  const event = worded(stored);
  const machine = machines.get(event.machine ?? "");
  const machineName = machine && givenName(machine);
  const text = nameMachines(event.message, machines);

  return {
    ...(id === undefined ? {} : { id: formatId(id) }),
    ...event,
    ...fieldsOf(state, stored),
    ...(machineName === undefined ? {} : { machineName }),
    ...(text === event.message ? {} : { text }),
  };
}
