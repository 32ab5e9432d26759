import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import type { View } from "../../../core/schedule/view.ts";
import { sleep } from "../../../util/clock.ts";
import { maxDataLossMs } from "../decisions/loss-limit.ts";
import type { BackupSucceeded, RoutineRun } from "../state/backups.ts";

/** The shortest time between two batches, in milliseconds. A replica can seem this much older than it is. */
const BATCH_MS = 5_000;

/** With a lower limit, that error could hold up a failover, unless the limit allows none anyway. */
const LOSS_LIMIT_MS_MIN = 120_000;

/** The run, if its record can wait because it only advances a time. */
export function asRoutineRun(
  view: View,
  { unit, by, machine, startedAt, ownAt, number }: BackupSucceeded,
): RoutineRun | undefined {
  const { backups, newestData, poolIntervalMs } = view.state;
  const [last, copy] = [backups.get(unit), newestData.get(unit)?.copy];
  const isFrequent = poolIntervalMs !== null && view.catalog.get(by)?.flotilla.backup?.isFrequent;

  const isSteady =
    last?.machine === machine && last.at !== null && !last.isLate && last.failingSince === undefined;
  const limitMs = maxDataLossMs(view, unit);
  return copy && isFrequent && isSteady && (limitMs === 0 || limitMs >= LOSS_LIMIT_MS_MIN)
    ? { unit, by, machine, startedAt, ...(ownAt !== undefined && { ownAt }), number: number ?? copy.number }
    : undefined;
}

type RecordRun = (run: RoutineRun, startOfRun: () => number) => Promise<void>;

/** Records runs together, so that the number of Raft entries does not grow with the number of datasets. */
export function createRunBatches({ clock, propose }: LeaderContext): RecordRun {
  const waiting: (() => RoutineRun)[] = [];
  let batch: Promise<void> | undefined;
  let dueMs = 0;

  const commit = async (): Promise<void> => {
    await sleep(clock, Math.max(0, dueMs - clock.now()));
    batch = undefined;
    dueMs = clock.now() + BATCH_MS;
    resultOf(await propose({ kind: "saved-batch", runs: waiting.splice(0).map((dated) => dated()) }));
  };

  return (run, startOfRun) => {
    waiting.push(() => ({ ...run, startedAt: startOfRun() }));
    batch ??= commit();
    return batch;
  };
}
