// Backs up a service that an operator has stopped: once after the stop, and whenever somebody asks. A backup unit may
// not run without its service, so the leader lets it for the duration of one run. The rules are in
// ../decisions/stopped-backup.ts.

import type { LeaderContext } from "../../../core/leader/context.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { isRunning, plan } from "../../../core/reconcile/plan.ts";
import { wantedOn } from "../../../core/reconcile/wanted.ts";
import { sleep } from "../../../util/clock.ts";
import { FlotillaError } from "../../../util/error.ts";
import { backupUnitsInGroup } from "../decisions/spec.ts";
import {
  hasDataAtHome,
  hasUnsavedStop,
  isStopped,
  lastStartOf,
  serviceOfBackup,
} from "../decisions/stopped-backup.ts";
import { noteLastPlacement } from "../scripts/data-marks.ts";
import { awaitFirstStandby } from "./standbys.ts";

export interface StoppedBackups extends LeaderComponent {
  /** Runs a backup unit of `stoppedBackupUnitsOf`, unless the service has no data on its machine. */
  save(by: string, limitS: number): Promise<void>;
  /** The same, unless the unit has saved the service since its stop. */
  complete(by: string): Promise<void>;
}

/** A restore or a script that starts the service again at once would only interrupt the run. */
const STOPPED_MS = 5_000;
const RUN_S_MAX = 86_400;
const STEP_MS_MAX = 120_000;
const POLL_MS = 100;

export function followStops(context: LeaderContext): StoppedBackups {
  const { view, controllers, situation } = context;

  /** The last run of each backup unit, for which the next one waits. */
  const runs = new Map<string, Promise<unknown>>();

  /** The generation in which each backup unit has found nothing to save. */
  const idle = new Map<string, number>();

  const lastStartFor = (by: string): number => lastStartOf(situation(), serviceOfBackup(view, by));
  const isDue = (by: string): boolean => hasUnsavedStop(situation(), by) && idle.get(by) !== lastStartFor(by);

  const inTurn = (by: string, limitS: number, isWanted: () => boolean): Promise<void> => {
    const run = Promise.allSettled([runs.get(by)]).then(async () => {
      if (isWanted() && !(await saveStopped(context, by, limitS))) idle.set(by, lastStartFor(by));
    });

    runs.set(by, run);
    return run;
  };

  const complete = (by: string) => inTurn(by, RUN_S_MAX, () => isDue(by));

  const queue = createQueue<string>(context, {
    backoffMs: [10_000, 300_000],
    decide: (by) => {
      const observed = controllers.get(view.homeOf(by) ?? "")?.units;
      const isDown = observed && !isRunning(observed.of(serviceOfBackup(view, by)));
      return isDown && !view.state.moves.has(by) && isDue(by) ? { task: by, stableForMs: STOPPED_MS } : {};
    },
    perform: complete,
  });

  return {
    look: (changed) => {
      const units = new Set([...changed].flatMap((unit) => backupUnitsInGroup(view.catalog, unit)));
      queue.look([...units].filter((by) => view.catalog.get(by)?.flotilla.backup));
    },
    save: (by, limitS) => inTurn(by, limitS, () => true),
    complete,
    end: queue.end,
  };
}

/** Returns false if there was nothing to save. */
async function saveStopped(context: LeaderContext, by: string, limitS: number): Promise<boolean> {
  const { view, clock, controllers, situation } = context;
  const service = serviceOfBackup(view, by);
  const machine = view.state.machines.get(view.homeOf(service) ?? "");
  const controller = controllers.get(machine?.id ?? "");
  const { link, units } = controller ?? {};
  if (!machine || !controller || !link || !units) {
    throw new FlotillaError("machine-away", `the machine of ${service} is not connected`);
  }

  const until = async (isReached: () => boolean, problem: string): Promise<void> => {
    for (const endsMs = clock.now() + STEP_MS_MAX; ; await sleep(clock, POLL_MS)) {
      if (controller.link !== link || !isStopped(view, service) || view.state.moves.has(by)) {
        throw new FlotillaError(
          "backup-interrupted",
          `${service} was started or moved, or its machine was disconnected`,
        );
      }

      if (isReached()) return;
      if (clock.now() >= endsMs)
        throw new FlotillaError("backup-timeout", controller.unitProblem(by) ?? problem);
    }
  };

  const isSettled = (unit: string): boolean =>
    plan(wantedOn(view, machine.id, unit), units.of(unit), () => true).steps.length === 0;

  await until(() => isSettled(service) && isSettled(by), `${service} has not stopped`);

  // It may have written its first file only a moment before the stop.
  const hasRunHere = units.of(service).started !== undefined;
  if (hasRunHere && !hasDataAtHome(view, service)) await noteLastPlacement(context, link, units, service);
  if (!hasDataAtHome(view, service)) return false;

  await awaitFirstStandby(context, service);
  view.stoppedBackups = (view.stoppedBackups ?? new Map()).set(by, lastStartOf(situation(), service));
  try {
    controller.settle(by);
    await until(() => isSettled(by), `${by} is not ready on its machine`);
    await context.backup(machine, by, { do: "run" }, limitS);
    await until(() => !hasUnsavedStop(situation(), by), `the run of ${by} was not recorded`);
    return true;
  } finally {
    view.stoppedBackups?.delete(by);
    controller.settle(by);
  }
}
