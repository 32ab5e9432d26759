// Snapshots and replicas share a machine's pool with the data of running services. This part of the leader measures the
// pools, and frees space when one runs short. ../decisions/pool-relief.ts chooses what is deleted or moved.

import type { CommandOf } from "../../../core/cluster/command.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineController } from "../../../core/leader/machines/controller.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { decideReplicaMoves, decideTrims, type Trim } from "../decisions/pool-relief.ts";
import { bytesAbove, isFailing, pooledDirectoryOf, poolOf, SHORT_PERCENT } from "../decisions/pool-space.ts";
import type { PoolSpace } from "../scripts/storage.ts";

/** Nothing announces a change of free space. */
const INTERVAL_MS = 5_000;

/** Measuring reads the extents of every snapshot, so it is repeated sooner only after a change. */
const MEASURE_MS = 600_000;

/** If the new standby fails, the replica returns. It then stays this long, so that it does not go back and forth. */
const MOVE_REST_MS = 3_600_000;

interface Measurement {
  readonly freeBytes: number;
  /** The failing replications at that time. */
  readonly failures: string;
  /** The earliest time for the next one. */
  readonly nextMs: number;
  /** The deletions that have been tried since. */
  readonly tried: Set<string>;
}

type Task = (observed: MachineController, link: MachineLink) => Promise<void>;

/** Makes snapshots and replicas give way when a pool is short of space. It is notified of machines. */
export function followPools(context: LeaderContext): LeaderComponent {
  const { view, clock, controllers, situation, log } = context;
  const measurements = new Map<string, Measurement>();

  /** By service: the number of the standby assignment that its replica last left. It is the same after a return. */
  const moves = new Map<string, { number: number; atMs: number }>();

  const pooled = () =>
    [...view.state.newestData].flatMap(([unit, { copy }]) => {
      const directory = pooledDirectoryOf(view, unit);
      return directory ? { unit, directory, copy } : [];
    });

  const measure =
    (machine: string, { freeBytes }: PoolSpace, failures: string): Task =>
    async (observed, link) => {
      const [datasets, beganMs] = [pooled(), clock.now()];
      const usages = await link.measurePool(datasets.map(({ directory }) => directory));
      observed.poolUsage = new Map(
        datasets
          .filter(({ directory }) => usages.has(directory))
          .map(({ unit, directory }) => [unit, usages.get(directory) ?? null]),
      );

      const nextMs = clock.now() + Math.max(INTERVAL_MS, 4 * (clock.now() - beganMs));
      measurements.set(machine, { freeBytes, failures, nextMs, tried: new Set() });
    };

  const forget =
    (machine: string): Task =>
    async (observed) => {
      observed.poolUsage = undefined;
      measurements.delete(machine);
    };

  const trim =
    (machine: string, order: Trim): Task =>
    async (observed, link) => {
      const { directory, former } = order;
      measurements.get(machine)?.tried.add(JSON.stringify(order));

      if (former) {
        const { machine: standby, number } = former.successor;
        if (!(await controllers.get(standby)?.link?.hasReplica(directory, number))) return;
      }

      log("info", `the pool is short of space: deleting old snapshots of ${directory}`, { machine });
      await link.trimSnapshots(order);
      observed.pool = await link.inspectPool();
    };

  const move =
    (command: CommandOf<"replace-standby">): Task =>
    async () => {
      resultOf(await context.propose(command));
      moves.set(command.unit, { number: command.number, atMs: clock.now() });
    };

  const nextTask = (machine: string): Task | undefined => {
    const now = situation();
    const [pool, last] = [poolOf(now, machine), measurements.get(machine)];
    if (!pool) return undefined;

    // Any pool may have to take a replica that fails.
    const failures = pooled()
      .flatMap(({ unit, copy }) => (copy && isFailing(view, unit) ? copy.number : []))
      .join();
    if (!failures && bytesAbove(pool, SHORT_PERCENT) >= 0) return last && forget(machine);
    if (!last || isDue(last, pool, failures, clock.now())) return measure(machine, pool, failures);

    const order = decideTrims(now, machine).find((one) => !last.tried.has(JSON.stringify(one)));
    if (order) return trim(machine, order);

    const command = decideReplicaMoves(now, machine).find(({ unit, number }) => {
      const before = moves.get(unit);
      return before?.number !== number || clock.now() - before.atMs >= MOVE_REST_MS;
    });
    return command && move(command);
  };

  return createQueue<() => Promise<void>>(context, {
    backoffMs: [INTERVAL_MS, 60_000],
    decide: (machine) => {
      const observed = controllers.get(machine);
      if (!observed) return {};

      const { link } = observed;
      const task = link && nextTask(machine);
      return task ? { task: () => task(observed, link) } : { againMs: INTERVAL_MS };
    },
    perform: (_, task) => task(),
  });
}

function isDue(last: Measurement, pool: PoolSpace, failures: string, nowMs: number): boolean {
  const hasChanged =
    failures !== last.failures || Math.abs(pool.freeBytes - last.freeBytes) > pool.sizeBytes / 100;
  return nowMs >= last.nextMs + (hasChanged ? 0 : MEASURE_MS);
}
