// A backup unit runs on its machine by a timer, without the leader. This part of the leader notices each finished run,
// and records it in the state, where a failover finds how recent the snapshots are.

import type { Command, CommandOf } from "../../../core/cluster/command.ts";
import type { MachineRecord } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { agreeOn, createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { replicaLocationOf } from "../decisions/replica-checks.ts";
import { decideBackup } from "../decisions/replication.ts";
import { stoppedBackupUnitsOf } from "../decisions/stopped-backup.ts";
import type { BackupOperation } from "../scripts/backup-commands.ts";
import { commitsSnapshots } from "../scripts/supplied-programs.ts";
import { linkTo } from "./link.ts";
import { asRoutineRun, createRunBatches } from "./run-batches.ts";
import { followVerifications } from "./verifications.ts";

declare module "../../../core/leader/context.ts" {
  interface LeaderServices {
    /** Runs an operation of the backup unit `by` on its machine, over a separate connection. */
    readonly backup: (
      machine: MachineRecord,
      by: string,
      operation: BackupOperation,
      limitS: number,
    ) => Promise<string>;
  }
}

/** A snapshot counts only when it is on the standby's disk. Old units, and those with a key of the user, do not see to that. */
async function flushUncommitted(context: LeaderContext, { unit, by }: CommandOf<"saved">): Promise<void> {
  const { view } = context;
  const [location, record] = [replicaLocationOf(view, unit), view.state.units.get(by)];
  const standby = view.state.newestData.get(unit)?.copy;
  if (location?.method !== "restic" || !record || !standby) return;
  if (view.catalog.get(by)?.flotilla.wantsReplicationKey && commitsSnapshots(record)) return;

  await linkTo(context, standby.machine).flushReplica(location.path);
}

/** Records the runs of backup units, and verifies their snapshots. */
export function followBackups(context: Leader): LeaderComponent {
  /** The machine's date of the run that was recorded last, by backup unit. */
  const counted = new Map<string, number>();
  const { decide, perform } = agreeOn(context, (now, by) => decideBackup(now, by, counted.get(by)));
  const recordInBatch = createRunBatches(context);

  const queue = createQueue<Command>(context, {
    decide,
    perform: async (by, command) => {
      if (command.kind !== "saved") return perform(by, command);

      const { run } = context.controllers.get(command.machine)?.units?.of(by).state ?? {};
      const startOfRun = context.datasets.clockWatch.follow(command.startedAt);
      await flushUncommitted(context, command);

      const routine = command.through === undefined && asRoutineRun(context.view, command);
      await (routine
        ? recordInBatch(routine, startOfRun)
        : perform(by, { ...command, startedAt: startOfRun() }));
      if (run) counted.set(by, run.startedAtMs);
    },
  });

  const verifications = followVerifications(context);
  const backupUnitsOf = (unit: string) => [
    context.view.state.backups.get(unit)?.by ?? unit,
    ...stoppedBackupUnitsOf(context.view, unit),
  ];
  return {
    // The queues hold backup units, so a change of a service is passed on to its backup unit.
    look: (units) => {
      const backupUnits = new Set([...units].flatMap((unit) => [unit, ...backupUnitsOf(unit)]));
      for (const part of [queue, verifications]) part.look(backupUnits);
    },
    end: () => {
      for (const part of [queue, verifications]) part.end();
    },
  };
}
