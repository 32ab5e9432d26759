// A unit's placements do not show the writes that it has lost, or the outages during which it stayed on its machine.
// `flotillactl history` and the web UI add these sentences.

import type { HistoryAnswer } from "../contract/unit.ts";
import { shortTime } from "../contract/words.ts";

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

/** The losses of writes, newest first. */
export const lossNotes = ({ unit, stays }: HistoryAnswer): string[] =>
  stays
    .toReversed()
    .flatMap(({ since, missingMs }) =>
      missingMs
        ? `Unit ${unit} may have lost up to ${seconds(missingMs)} of writes at ${shortTime(since)}, when it was restored from a snapshot.`
        : [],
    );

export function outageNotes({ unit, stays }: HistoryAnswer): string[] {
  const undated = stays
    .toReversed()
    .flatMap(({ since, awayMs, isAwayLowerBound }) =>
      isAwayLowerBound && awayMs !== null
        ? `Unit ${unit} was away for at least ${seconds(awayMs)} before ${shortTime(since)}; no leader saw that outage begin.`
        : [],
    );

  const fenced = stays
    .flatMap(({ outages = [] }) => outages)
    .map(({ since, downMs }) => {
      const period = downMs === null ? "has been down since" : `was down for ${seconds(downMs)} from`;
      return `Unit ${unit} ${period} ${shortTime(since)}, because no leader renewed its lease.`;
    });

  return [...undated, ...fenced.reverse()];
}
