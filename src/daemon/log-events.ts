// Copies the cluster's events into each member's journal, and adds the names of machines to the records, which
// otherwise have only their ids.

import type { Replica } from "../core/cluster/apply.ts";
import { type ClusterEvent, worded } from "../core/cluster/events.ts";
import { givenName, nameMachines } from "../core/cluster/machine-names.ts";
import type { ClusterState } from "../core/cluster/state.ts";
import type { Log } from "../util/log.ts";

/** One entry can bring a thousand events. This many are logged in one turn of the event loop. */
const TURN_EVENTS = 25;

/**
 * Logs each cluster event as this member applies it. Events before `startedAt` (milliseconds since the epoch) are left out,
 * because a member replays its log at every start.
 */
export function logEvents(replica: Pick<Replica, "state" | "onChange">, log: Log, startedAt: number): void {
  let loggedIndex = 0;
  const waiting: ClusterEvent[] = [];

  const write = (): void => {
    for (const { kind, message, unit, machine } of waiting.splice(0, TURN_EVENTS).map(worded)) {
      log("info", message, { event: kind, unit, machine });
    }

    if (waiting.length > 0) setImmediate(write);
  };

  replica.onChange(() => {
    const isWriting = waiting.length > 0;
    const { events } = replica.state;
    const added = events.slice(events.findLastIndex(({ index }) => index <= loggedIndex) + 1);

    for (const event of added) {
      loggedIndex = event.index;
      if (event.at >= startedAt) waiting.push(event);
    }

    if (!isWriting) write();
  });
}

/** Adds the names of machines: `machine_name` beside the field `machine`, and before the ids in the messages. */
export const withNames =
  (log: Log, state: Pick<ClusterState, "machines">): Log =>
  (severity, message, fields) => {
    const machine = state.machines.get(String(fields?.["machine"]));
    const name = machine && givenName(machine);
    log(
      severity,
      nameMachines(message, state.machines),
      name === undefined ? fields : { ...fields, machine_name: name },
    );
  };
