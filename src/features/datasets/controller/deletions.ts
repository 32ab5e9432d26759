// A machine deletes snapshots early when its pool is short of space. This part of the leader finds out which ones are
// gone, and records that, so that the user hears of it before a restore fails.

import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { pooledDirectoryOf, poolOf } from "../decisions/pool-space.ts";
import { backupRolesOf, snapshotSpecOf } from "../decisions/spec.ts";
import { poolDirectory } from "../options/data.ts";
import { type PinnedSnapshot, pinsOf } from "../state/pins.ts";

const INTERVAL_MS = 20_000;

/** A pool that is too small may shorten a history in every run, so that is reported only once in this time. */
const REPORT_MS = 86_400_000;

/** Records the restore points and the history that pools have given up. It is notified of machines. */
export function followDeletions(context: LeaderContext): LeaderComponent {
  const { view, clock, controllers, propose, situation } = context;
  const readAtMs = new Map<string, number>();

  const isInPoolOf = (machine: string, { machines, by }: PinnedSnapshot): boolean =>
    machines.includes(machine) &&
    view.state.units.has(by) &&
    snapshotSpecOf(view.catalog, backupRolesOf(view, by)).isBtrfs;

  const inspect = async (machine: string, link: MachineLink): Promise<void> => {
    readAtMs.set(machine, clock.now());

    // The pins are read first, because the listing may lack a snapshot that is pinned later.
    const datasets = [...view.state.newestData].flatMap(([unit, { shortenedAt = -Infinity }]) => {
      const directory = pooledDirectoryOf(view, unit);
      const pins = pinsOf(view.state, unit).filter((pin) => isInPoolOf(machine, pin));
      return directory ? { unit, directory, pins, shortenedAt } : [];
    });
    if (datasets.length === 0) return;

    const directories = datasets.map(({ directory }) => directory);
    const lines = (await link.measureData("histories", poolDirectory, ...directories)).split("\n");
    for (const { unit, directory, pins, shortenedAt } of datasets) {
      const [, seconds = 0, ...ids] =
        lines.find((line) => line.startsWith(`${directory} `))?.split(" ") ?? [];

      for (const { id } of pins) {
        if (!ids.includes(id)) resultOf(await propose({ kind: "pin-deleted", unit, machine, id }));
      }

      const dueMs = shortenedAt + REPORT_MS;
      if (clock.wall() > dueMs && 1000 * Number(seconds) > Math.max(0, dueMs)) {
        resultOf(await propose({ kind: "history-shortened", unit, machine }));
      }
    }
  };

  return createQueue<MachineLink>(context, {
    decide: (machine) => {
      if (!controllers.has(machine)) return {};

      const link = controllers.get(machine)?.link;
      if (!link || !poolOf(situation(), machine)) {
        return { againMs: INTERVAL_MS };
      }

      const againMs = (readAtMs.get(machine) ?? -Infinity) + INTERVAL_MS - clock.now();
      return againMs > 0 ? { againMs } : { task: link };
    },
    perform: inspect,
  });
}
