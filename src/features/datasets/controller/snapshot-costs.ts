// Frequent snapshots can slow a service down. The leader reads from the machine's journal what the runs of a backup
// unit have cost, so that it can warn of that and suggest a remedy.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { isCostly, type SnapshotCost, snapshotRemedy, usualCost } from "../decisions/snapshot-cost.ts";
import { parseRuns } from "../scripts/measure.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly snapshotCosts: SnapshotCosts;
  }
}

interface SnapshotCosts extends LeaderComponent {
  /** The usual cost of a service's snapshots, if it is high. */
  ifHigh(unit: string): SnapshotCost | undefined;
  /** Whether the last run of a backup unit found that another cluster writes to its repository. */
  isShared(by: string): boolean;
}

interface Source {
  readonly link: MachineLink;
  readonly by: string;
  /** Changes when the backup unit is replaced or moved, which makes earlier runs irrelevant. */
  readonly version: string;
  /** The start of the last successful run. */
  readonly savedAt: number;
}

interface Reading extends Source {
  readonly readMs: number;
  readonly cost: SnapshotCost;
  readonly isShared: boolean;
}

/** The shortest time between two readings of a journal, in milliseconds. Runs may end every few seconds. */
const INTERVAL_MS = 30_000;

/** A reading costs as much as several runs that find no change. */
const FREQUENT_INTERVAL_MS = 300_000;

export function followSnapshotCosts(leader: Leader): SnapshotCosts {
  const { view, clock, controllers, watchers } = leader;
  const readings = new Map<string, Reading>();

  const sourceOf = (unit: string): Source | undefined => {
    const { by, at: savedAt, machine } = view.state.backups.get(unit) ?? {};
    const link = controllers.get(machine ?? "")?.link;
    if (by === undefined || savedAt == null || !link || view.homeOf(by) !== machine) return undefined;

    return { link, by, savedAt, version: `${machine} ${view.state.units.get(by)?.hash}` };
  };

  const queue = createQueue<Source>(leader, {
    backoffMs: [INTERVAL_MS, 3_600_000],
    decide: (unit) => {
      const [source, last] = [sourceOf(unit), readings.get(unit)];
      if (!source || source.savedAt === last?.savedAt) return {};

      const { isFrequent } = view.catalog.get(source.by)?.flotilla.backup ?? {};
      const againMs = last
        ? last.readMs + (isFrequent ? FREQUENT_INTERVAL_MS : INTERVAL_MS) - clock.now()
        : 0;
      return againMs > 0 ? { againMs } : { task: source };
    },
    perform: async (unit, source) => {
      const runs = parseRuns(await source.link.measureData("runs", source.by));
      const isReplaced = (readings.get(unit) ?? source).version !== source.version;
      readings.set(unit, {
        ...source,
        readMs: clock.now(),
        cost: usualCost(isReplaced ? [] : runs),
        isShared: runs.at(-1)?.isShared ?? false,
      });

      watchers.touch([unit, source.by]);
    },
  });

  return {
    look: (units) => {
      for (const unit of units) {
        if (view.state.backups.has(unit)) queue.look([unit]);
        else readings.delete(unit);
      }
    },
    end: queue.end,
    isShared: (by) => readings.get(view.catalog.get(by)?.flotilla.backup?.of ?? "")?.isShared ?? false,
    ifHigh: (unit) => {
      const last = readings.get(unit);
      return last && last.version === sourceOf(unit)?.version && isCostly(view, last.by, last.cost)
        ? last.cost
        : undefined;
    },
  };
}

export function remedyFor({ view, controllers }: LeaderContext, unit: string): string {
  const hasPools = [...controllers.values()].every(({ pool }) => pool !== undefined);
  return snapshotRemedy(view, unit, hasPools);
}
