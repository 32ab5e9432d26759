// Which events report a failure, and by which other words a search finds them.

import type { EventView } from "../contract/member.ts";

const unreachable = ["suspect", "lost", "reached"];

const failures = new Set([
  ...unreachable,
  ...["failed", "crashed", "unhealthy", "given-up", "out-of-memory", "memory-low", "fence-rebooted"],
  ...["went-back", "rollout-failed", "rollout-reverting", "reboots-stopped", "primary-forced"],
  ...["backup-failed", "backup-late", "backup-unproven", "copy-away", "copy-damaged", "copy-outdated"],
  ...["data-waiting", "data-stale", "data-outdated", "data-rewound"],
]);

export const isFailure = ({ kind, failure }: EventView): boolean =>
  failures.has(kind) || failure !== undefined;

/** The cards of outages call a machine unreachable where its events say suspect or lost. */
export const keywordsOf = (event: EventView): string =>
  `${event.kind} ${unreachable.includes(event.kind) ? "unreachable" : ""} ${isFailure(event) ? "failure" : ""}`;
