// PostgreSQL keeps its write-ahead log until it has archived it, so a failing archiver fills the disk. The leader
// therefore checks the archiver between backups too.

import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { snapshotSpecOf } from "../decisions/spec.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly walArchives: WalArchives;
  }
}

interface WalArchives extends LeaderComponent {
  /** Whether the PostgreSQL server of a backup unit has stopped archiving. */
  isFailing(backupUnit: string): boolean;
}

interface Server {
  readonly machine: string;
  readonly link: MachineLink;
  readonly directory: string;
}

const INTERVAL_MS = 15_000;

/** The next backup would notice a failing archiver too, but it may be hours away, and the WAL fills the disk meanwhile. */
export function followWalArchives(leader: Leader): WalArchives {
  const { view, clock, controllers, watchers } = leader;
  const readings = new Map<string, { machine: string; readMs: number; isFailing: boolean }>();
  const queue = createQueue<Server>(leader, {
    backoffMs: [INTERVAL_MS, 4 * INTERVAL_MS],
    decide: (by) => {
      const unit = view.catalog.get(by)?.flotilla.backup?.of;
      const machine = view.state.placements.get(by)?.machine;
      if (unit === undefined || machine === undefined) return {};

      const againMs = (readings.get(by)?.readMs ?? -Infinity) + INTERVAL_MS - clock.now();
      if (againMs > 0) return { againMs };

      const { kind, directories } = snapshotSpecOf(view.catalog, {
        unit,
        by,
        restore: undefined,
        launched: [],
      });

      const [directory, link] = [directories[0], controllers.get(machine)?.link];
      if (kind !== "postgresql" || directory === undefined) return {};
      return link ? { task: { machine, link, directory } } : { againMs: INTERVAL_MS };
    },
    perform: async (by, { machine, link, directory }) => {
      const isFailing = (await link.measureData("unarchived", directory)) !== "";
      const wasFailing = readings.get(by)?.isFailing;
      readings.set(by, { machine, readMs: clock.now(), isFailing });
      if (isFailing || wasFailing) watchers.touch([by]);
    },
  });

  return {
    look: (units) => {
      for (const unit of units) {
        if (view.catalog.get(unit)?.flotilla.backup) queue.look([unit]);
        else readings.delete(unit);
      }
    },
    end: queue.end,
    isFailing: (by) => {
      const last = readings.get(by);
      return last?.isFailing === true && last.machine === view.state.placements.get(by)?.machine;
    },
  };
}
