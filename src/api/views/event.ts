import type { ClusterEvent } from "../../core/cluster/events.ts";
import { worded } from "../../core/cluster/events.ts";
import { givenName, nameMachines } from "../../core/cluster/machine-names.ts";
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

/**
 * An event as the API shows it. Its id is the same on every member, and never changes. Machines have their current names, so that
 * people find an old event by the name that they type today.
 */
export function viewEvent(
  { machines }: Pick<ClusterState, "machines">,
  stored: ClusterEvent,
  id: EventId | undefined,
): EventView {
  const event = worded(stored);
  const machine = machines.get(event.machine ?? "");
  const machineName = machine && givenName(machine);
  const text = nameMachines(event.message, machines);
  return {
    ...(id === undefined ? {} : { id: formatId(id) }),
    ...event,
    ...(stored.kind === "moving" && "failure" in stored && { failure: stored.failure }),
    ...("silentSince" in stored && { since: stored.silentSince }),
    ...("downMs" in stored && { since: stored.at - stored.downMs }),
    ...(machineName === undefined ? {} : { machineName }),
    ...(text === event.message ? {} : { text }),
  };
}
