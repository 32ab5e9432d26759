// Assembles the leader's work for datasets from the files of this directory, and passes changes of units and machines
// on to them. The rules that they follow are in ../decisions.

import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { agreeOn, createQueue } from "../../../core/leader/queue.ts";
import { createRecoveryController, type RecoveryController } from "../../../core/leader/recovery.ts";
import { isRunning } from "../../../core/reconcile/plan.ts";
import { decideDataReturn, decideReturnWait, whyReplicaIsTooOld } from "../decisions/placement.ts";
import { type Cleanup, decideCleanup, decideDataset, decideFirstRun } from "../decisions/replication.ts";
import { machinesWithPins } from "../state/pins.ts";
import { followBackups } from "./backups.ts";
import { compareLostWrites, identifySnapshots } from "./comparisons.ts";
import { followDeletions } from "./deletions.ts";
import { followFirstStarts } from "./first-starts.ts";
import { type ClockWatch, watchClock } from "./leader-clock.ts";
import { linkTo } from "./link.ts";
import { watchLocalState } from "./local-state.ts";
import { followLostWrites } from "./lost-writes.ts";
import { secureData } from "./moves.ts";
import { createDataWatch } from "./newest-data.ts";
import { noteOlderData } from "./older-data.ts";
import { followPools } from "./pools.ts";
import { type Grants, installGrants, rotateKeys } from "./replication-keys.ts";
import { followSnapshotCosts } from "./snapshot-costs.ts";
import { awaitedReplica, checkReplicas, followStandbys } from "./standbys.ts";
import { followStops, type StoppedBackups } from "./stopped-backups.ts";
import { followWalArchives } from "./wal-archives.ts";

type Datasets = Grants & { readonly undated: ReadonlySet<string>; readonly clockWatch: ClockWatch };

/** Carries out the decisions about datasets. It is notified of units and of machines. */
function createDatasets(context: Leader): Datasets {
  const { state, catalog } = context.view;
  const grants = installGrants(context);
  const deletions = followDeletions(context);
  const clockWatch = watchClock(context);

  /** Machines that were given keys. Any change of a unit may revoke these. */
  const standbys = new Set<string>();
  const undated = new Set<string>();
  const queues = [
    rotateKeys(context),
    checkReplicas(context, undated),
    followLostWrites(context),
    identifySnapshots(context),
    compareLostWrites(context, grants),
    createQueue(context, agreeOn(context, decideDataset)),
    createQueue(context, agreeOn(context, decideReturnWait)),
    createQueue<string>(context, {
      decide: (unit) => decideFirstRun(context.situation(), unit),
      // decideDataset reports a failed run.
      perform: async (_, by) => {
        const machine = context.view.homeOf(by) ?? "";
        const link = linkTo(context, machine);
        const active = context.controllers.get(machine)?.units?.of(by).active;
        await (isRunning({ active }) ? link.restart(by) : link.start(by));
      },
    }),
    // A deletion can take minutes, and must not delay an alert.
    createQueue<Cleanup>(context, {
      backoffMs: [5_000, 600_000],
      decide: (unit) => decideCleanup(context.situation(), unit),
      perform: async (unit, cleanup) => {
        if (await noteOlderData(context, unit, cleanup, "moved")) return;

        const { machine, stay: placementNumber, directory, isKept } = cleanup;
        if (!isKept) await linkTo(context, machine).deleteSuperseded(directory, placementNumber);
        resultOf(await context.propose({ kind: "data-cleaned", unit, machine, stay: placementNumber }));
      },
    }),
  ];

  return {
    undated,
    clockWatch,
    look: (changed) => {
      const names = [...changed];
      for (const { keys, copy } of state.newestData.values()) if (keys && copy) standbys.add(copy.machine);

      for (const unit of state.pinnedSnapshots.keys()) {
        for (const machine of machinesWithPins(state, unit)) standbys.add(machine);
      }

      const machines = names.filter((name) => state.machines.has(name));
      grants.look([...standbys, ...machines]);
      deletions.look(machines);
      if (state.newestData.size === 0) return;

      const units = names.some((name) => state.machines.has(name))
        ? [...state.newestData.keys()]
        : [...new Set(names.map(catalog.group))].flat().filter((unit) => state.newestData.has(unit));
      for (const queue of queues) queue.look(units);
    },
    grantTemporarily: (unit, machine, ms) => {
      standbys.add(machine);
      return grants.grantTemporarily(unit, machine, ms);
    },
    end: () => {
      for (const queue of [...queues, grants, deletions, clockWatch]) queue.end();
    },
  };
}

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    /** Moves units back to the machine that has their newest data. */
    readonly dataReturn: RecoveryController;
    readonly datasets: Datasets;
    readonly stoppedBackups: StoppedBackups;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { label: "backups", watches: ["units"], create: followBackups },
    { name: "stoppedBackups", watches: ["units"], create: followStops },
    { name: "snapshotCosts", watches: ["units"], create: followSnapshotCosts },
    { name: "walArchives", watches: ["units"], create: followWalArchives },
    { label: "standbys", watches: ["units", "machines"], create: followStandbys },
    { label: "dataWatch", watches: ["units"], create: createDataWatch },
    { label: "localState", watches: ["units", "machines"], create: watchLocalState },
    { label: "firstStarts", watches: ["units"], create: followFirstStarts },
    {
      name: "dataReturn",
      watches: ["units"],
      create: (leader) => createRecoveryController(leader, leader.plannedMoves, decideDataReturn),
    },
    { name: "datasets", watches: ["units", "machines"], create: createDatasets },
    { label: "pools", watches: ["machines"], create: followPools },
  ],
  awaitedDelivery: ({ view, datasets }, step, member, machine) => {
    const needsReplica = (unit: string): boolean =>
      view.state.newestData.get(unit)?.machine !== machine && view.catalog.group(unit).includes(member);

    const mustWait = [...datasets.undated].some(needsReplica) || whyReplicaIsTooOld(view, member, machine);
    return step === "start" && mustWait ? awaitedReplica : undefined;
  },
  beforeProposal: ({ datasets }, command) => datasets.clockWatch.check(command.kind),
  prepareMove: secureData,
};
