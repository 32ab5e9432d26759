// Connects datasets with the core's decisions, such as where a service is placed and how long its failover waits. Most
// of the rules are in the other files of this directory.

import type { DecisionHooks } from "../../../core/schedule/hooks.ts";
import type { View } from "../../../core/schedule/view.ts";
import type { FlotillaOptions } from "../../../core/unit/flotilla.ts";
import { usableFallbackOf } from "../state/dataset.ts";
import { decideFinalBackup, FINAL_BACKUP_MS_MAX } from "./final-backup.ts";
import { awaitedFirstStart } from "./first-start.ts";
import { dataRefusals, hasUnsavedDataOn, lossesOfMove, whyReplicaIsTooOld } from "./placement.ts";
import { requiredRestoreUnitOf } from "./spec.ts";

const DATA_DELAY_S = 30;

/**
 * Of MaxDataLoss=, this much and two intervals are left for the built-in lease and the age of the last snapshot.
 * It is fixed, because a new delay restarts a service.
 */
const LOSS_RESERVE_MS = 10_000;

export const hooks: DecisionHooks = {
  defaultDelayS: ({ flotilla }, { hasDataDelay, delayReductionS = 0 }) =>
    flotilla.data && !flotilla.data.volumeBytes && hasDataDelay
      ? Math.max(0, dataDelayS(flotilla) - delayReductionS)
      : undefined,
  checkPlacement: dataRefusals,
  delayPlacement: awaitedFirstStart,
  whyEvicted: whyReplicaIsTooOld,
  scoreMachines: preferData,
  dataMachine: ({ state }, unit) => state.newestData.get(unit)?.machine,
  hasUnsavedDataOn,
  forbidsMove: (view, group) => lossesOfMove(view, group).length > 0,
  decideFinalWork: decideFinalBackup,
  finalWorkMs: ({ catalog }, units) =>
    units.some((unit) => catalog.get(unit)?.flotilla.backup !== undefined) ? FINAL_BACKUP_MS_MAX : undefined,
};

/** The service may write throughout the delay, so the default must not use up a loss limit that the user has chosen. */
function dataDelayS({ data, maxDataLossMs }: FlotillaOptions): number {
  if (!data || !maxDataLossMs) return DATA_DELAY_S;
  const spareMs = maxDataLossMs - 2 * data.intervalMs - LOSS_RESERVE_MS;
  return Math.min(DATA_DELAY_S, Math.floor(spareMs / 1000));
}

/** 2 for the machine with the newest data of these units, 1 for their standby. */
function preferData(
  { state, catalog, firstStarts }: View,
  units: readonly string[],
  scores: Map<string, number>,
): void {
  for (const unit of units) {
    const dataset = state.newestData.get(unit);

    // A move waits until a new standby has its replica, but a failover has to use the former one.
    const isFailover = state.machines.get(dataset?.machine ?? "")?.status !== "up";
    const { copy } = (isFailover ? usableFallbackOf(state, unit) : undefined) ?? dataset ?? {};
    if (copy && scores.get(copy.machine) !== 2) scores.set(copy.machine, 1);

    // A stored state may lack the dataset, and have only the unit's last machine.
    const machine =
      dataset?.machine ??
      firstStarts?.get(unit)?.machine ??
      (requiredRestoreUnitOf(catalog, unit) && state.homes.get(unit));
    if (machine) scores.set(machine, 2);
  }
}
