import type { Clock } from "../../util/clock.ts";

/** The number of units that are handled without yielding to lease renewals and Raft heartbeats. */
export const BATCH_UNITS = 25;

/** The minimum time between two passes, in milliseconds. */
const PASS_MS = 100;

/**
 * Calls `work` for short lists at once, and for long lists in batches, one in each turn of the event loop. Long lists that
 * arrive during a pass are merged into the next pass: a change of each unit in a group concerns the whole group again.
 */
export function createBacklog(
  clock: Clock,
  work: (units: readonly string[]) => void,
  batchSize: number = BATCH_UNITS,
): (units: Iterable<string>) => void {
  const waiting = new Set<string>();
  let isBusy = false;

  const pass = (): void => {
    isBusy = waiting.size > 0;
    if (isBusy) step([...waiting]);
  };

  const step = (left: string[]): void => {
    const batch = left.splice(0, batchSize);
    if (left.length > 0) clock.after(0, () => step(left));
    else clock.after(PASS_MS, pass);

    for (const unit of batch) waiting.delete(unit);
    work(batch);
  };

  return (units) => {
    const list = [...units];
    if (list.length <= BATCH_UNITS) return work(list);

    for (const unit of list) waiting.add(unit);
    if (!isBusy) pass();
  };
}
