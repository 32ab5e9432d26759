// A standby is a second machine that receives the snapshots of a service, so that it can take over. This part of the
// leader assigns standbys, and checks their replicas. The rules are in ../decisions.

import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Delivery } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { sleep } from "../../../util/clock.ts";
import { decideReplicaCheck, type ReplicaTask } from "../decisions/replica-checks.ts";
import {
  chooseStandby,
  decideStandby,
  isStandbyMissed,
  SETTLE_MS,
  type StandbyChange,
} from "../decisions/replication.ts";
import { specOf } from "../decisions/spec.ts";
import { decideSpread, hasBetterStandby } from "../decisions/standby-spread.ts";
import { measureDatasets } from "./dataset-sizes.ts";
import { linkTo } from "./link.ts";
import { MARK_INTERVAL_MS } from "./newest-data.ts";

/** Keeps a standby assigned to each service that replicates, and the standbys spread. It is notified of units and of machines. */
export function followStandbys(context: LeaderContext): LeaderComponent {
  const { state, catalog } = context.view;
  const proposed = new Map<string, string>();
  context.view.proposedStandbys = proposed;

  const queue = createQueue<StandbyChange>(context, {
    decide: (unit) => {
      const now = context.situation();
      const verdict = decideStandby(now, unit);
      return verdict.task || verdict.againMs ? verdict : decideSpread(now, unit);
    },
    perform: async (unit, command) => {
      proposed.set(unit, command.machine);
      resultOf(await context.propose(command).finally(() => proposed.delete(unit)));
    },
  });

  const needsSize = (unit: string): boolean =>
    isStandbyMissed(context.situation(), unit) || hasBetterStandby(context.situation(), unit);

  const sizes = measureDatasets(context, needsSize, queue.look);

  return {
    look: (changed) => {
      const names = [...changed];

      // Any machine may be, or become, the standby of any service.
      const isAny = names.some((name) => state.machines.has(name));
      const units = isAny
        ? [...state.newestData.keys()]
        : names.map((name) => catalog.get(name)?.flotilla.backup?.of ?? name);
      for (const part of [queue, sizes]) part.look(units);
    },
    end: () => {
      for (const part of [queue, sizes]) part.end();
    },
  };
}

/** Waits briefly for the standby of a service that has only just written its first file. */
export async function awaitFirstStandby(
  { view, clock }: Pick<LeaderContext, "view" | "clock">,
  unit: string,
): Promise<void> {
  const dataset = () => view.state.newestData.get(unit);
  if (!specOf(view.catalog, unit).standby) return;

  const isDue = (): boolean => !dataset() || (!dataset()?.copy && chooseStandby(view, unit) !== undefined);
  const endsMs = clock.now() + 2 * MARK_INTERVAL_MS;
  while (isDue() && clock.now() < endsMs) await sleep(clock, 100);

  const leftMs = (dataset()?.copy?.since ?? 0) + SETTLE_MS - clock.wall();
  if (leftMs > 0) await sleep(clock, Math.min(leftMs, SETTLE_MS));
}

/** Clocks differ a little, and a snapshot may arrive while the dates of a replica are read. */
const AHEAD_MS_MAX = 40_000;

export const awaitedReplica: Delivery = "its replica";

/** Checks replicas, and sets damaged ones aside. A service is in `undated` while the age of its replica is being read. */
export function checkReplicas(context: Leader, undated: Set<string>): LeaderComponent {
  return createQueue<ReplicaTask>(context, {
    backoffMs: [2_000, 600_000],
    decide: (unit) => decideReplicaCheck(context.situation(), unit),
    perform: async (unit, task) => {
      const { machine, number } = task.standby;
      const link = linkTo(context, machine);
      if (task.do === "set-aside") {
        await link.setReplicaAside(task.location.path);
        resultOf(await context.propose({ kind: "replica-set-aside", unit, number }));
        return;
      }

      // This comes first, because a failover may rely on the replica's age while its data are still being read.
      if (task.expectedUntil !== undefined) {
        undated.add(unit);
        try {
          const clocks = {
            senderLagMs: task.senderLagMs ?? 0,
            latestAt: context.clock.wall() + AHEAD_MS_MAX,
          };
          const endsAt = await link.findReplicaEnd(task.location, clocks);
          if (endsAt !== undefined && endsAt < task.expectedUntil) {
            resultOf(await context.propose({ kind: "copy-outdated", unit, number, endsAt }));
          }
        } finally {
          undated.delete(unit);
          context.startOrder.look([awaitedReplica]);
        }
      }

      const found = await link.checkReplica(task.location, number);
      const isLost = found === "empty" && task.hasSnapshot;
      const damage = typeof found === "object" ? found.damage : isLost ? "its snapshots are missing" : null;
      resultOf(await context.propose({ kind: "replica-checked", unit, number, bootId: task.bootId, damage }));
    },
  });
}
