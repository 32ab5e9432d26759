// Registers the fields and commands of datasets in the replicated state, and keeps them in step when units are
// submitted, placed or destroyed. dataset.ts has the types of the records.

import type { StateHooks } from "../../../core/cluster/hooks.ts";
import { inForce } from "../../../core/cluster/replay.ts";
import { isDerived } from "../options/data.ts";
import { backupCommands, forgetBackups } from "./backups.ts";
import { comparisonCommands } from "./comparisons.ts";
import {
  datasetCommands,
  grantConsent,
  newestDataCommands,
  noteDeparture,
  reportLostStandby,
  withdrawConsent,
} from "./dataset.ts";
import { dataDelayFields } from "./delay.ts";
import { deletionCommands } from "./deletions.ts";
import { datasetWording } from "./events.ts";
import { leaderClockCommands, ledUntil } from "./leader-clock.ts";
import { lossLimitCommands } from "./loss-limit.ts";
import { replicaCheckCommands } from "./replica-checks.ts";
import { restoredDiskCommands } from "./restored-disks.ts";

const commands = {
  ...datasetCommands,
  ...newestDataCommands,
  ...backupCommands,
  ...replicaCheckCommands,
  ...deletionCommands,
  ...comparisonCommands,
  ...restoredDiskCommands,
  ...leaderClockCommands,
  ...lossLimitCommands,
};

declare module "../../../core/cluster/command.ts" {
  interface Commands extends Readonly<typeof commands> {}
}

declare module "../../../core/cluster/state.ts" {
  interface UnitRecord {
    /** Its Data= was declared while the cluster had no default for FailoverDelay=. Stored units that lack it keep their delay. */
    readonly hasDataDelay?: true;
    /** By how much the lease of that time shortened the delay. It is stored, because another delay restarts the service. */
    readonly delayReductionS?: number;
  }
}

declare module "../../../core/cluster/units.ts" {
  interface SubmittedUnit {
    readonly hasDataDelay?: true;
    readonly delayReductionS?: number;
  }
}

export const hooks: StateHooks = {
  initial: () => ({
    backups: new Map(),
    newestData: new Map(),
    pinnedSnapshots: new Map(),
    poolIntervalMs: null,
    transferRate: null,
    maxDataLoss: null,
    leaderClock: null,
  }),
  commands,
  wording: datasetWording,
  isOnDemand: isDerived,
  submitting: (ctx, { lossy }) => ({
    fieldsOf: ({ unit, known }) => dataDelayFields(unit.hasDataDelay ? unit : known),
    finish: () => grantConsent(ctx, lossy),
  }),
  destroyed: ({ state }, unit) => {
    forgetBackups(state, unit);
    if (!inForce(state, "datasets")) state.newestData.delete(unit);
  },
  placed: withdrawConsent,
  released: noteDeparture,
  moving: (ctx, { lossy }) => grantConsent(ctx, lossy),
  moveCancelled: withdrawConsent,
  ledUntil,
  machineLost: reportLostStandby,
};
