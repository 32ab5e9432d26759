import type { Replica } from "../cluster/replica.ts";
import type { Log } from "../log.ts";

/**
 * Logs each cluster event as this member applies it. Events before `startedAt` (milliseconds since the epoch) are left out,
 * because a member replays its log at every start.
 */
export function logEvents(replica: Pick<Replica, "state" | "onChange">, log: Log, startedAt: number): void {
  let loggedIndex = 0;
  replica.onChange(() => {
    const { events } = replica.state;
    const added = events.slice(events.findLastIndex(({ index }) => index <= loggedIndex) + 1);
    for (const { index, at, kind, message, unit, machine } of added) {
      loggedIndex = index;
      if (at >= startedAt) log("info", message, { event: kind, unit, machine });
    }
  });
}
