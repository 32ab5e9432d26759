import type { ClusterEvent } from "../../core/cluster/event.ts";
import { worded } from "../../core/cluster/event-wording.ts";
import { givenName, nameMachines } from "../../core/cluster/naming.ts";
import type { ClusterState } from "../../core/cluster/state.ts";
import type { EventView } from "../contract/member.ts";
import { type EventId, formatId } from "./event-ids.ts";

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
    ...(machineName === undefined ? {} : { machineName }),
    ...(text === event.message ? {} : { text }),
  };
}
