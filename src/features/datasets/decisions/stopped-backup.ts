// A service's timer stops with it, so its last writes would stay on one disk for as long as it is stopped. The leader
// therefore backs it up once more. This file decides when that is possible and due; ../controller/stopped-backups.ts
// does it. The final backup of a move, which keeps a unit on its machine, is in final-backup.ts.

import { supports } from "../../../core/format.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { activationOn } from "../../../core/reconcile/activation.ts";
import type { View } from "../../../core/schedule/view.ts";
import { archivedBy, derivedNames } from "../options/data.ts";
import { canSaveStopped } from "../options/kinds.ts";
import { savedThroughOf } from "../state/dataset.ts";
import { isRestored, specOf } from "./spec.ts";

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** The backup units that this leader runs for a stopped service, each with the result of `lastStartOf`. */
    stoppedBackups?: Map<string, number>;
  }
}

export const serviceOfBackup = ({ catalog }: View, by: string): string =>
  archivedBy(by) ?? catalog.get(by)?.flotilla.backup?.of ?? "";

/** Whether the service is placed, and nothing may start it. */
export function isStopped(view: View, service: string): boolean {
  const [record, placement] = [view.state.units.get(service), view.state.placements.get(service)];
  if (!record || !placement || record.desired === "launched") return false;
  return activationOn(view, placement.machine, record).kind === "loaded";
}

/** The units that can save the service while it is stopped. The one whose snapshots a failover uses comes first. */
export function stoppedBackupUnitsOf(view: View, service: string): string[] {
  const { state, catalog } = view;
  if (!supports(state, "stopped-backups") || !isRestored(view, service)) return [];

  const data = catalog.get(service)?.flotilla.data;
  const archive =
    data?.archiveMs !== undefined && canSaveStopped(data) ? [derivedNames(service).archive] : [];
  return [...specOf(catalog, service).finalBackupUnits, ...archive].filter(
    (by) => state.placements.get(by)?.exclusive,
  );
}

/** The latest generation in which a stopped service may have run. Every later start has a higher one. */
export function lastStartOf({ view, machines }: Situation, service: string): number {
  const { machine = "", generation = 0 } = view.state.placements.get(service) ?? {};
  return machines.get(machine)?.units?.of(service).started === generation ? generation : generation - 1;
}

/** Whether a stopped service may have writes that this backup unit can save, and has not. */
export function hasUnsavedStop(now: Situation, by: string): boolean {
  const { view } = now;
  const service = serviceOfBackup(view, by);
  if (!isStopped(view, service) || !stoppedBackupUnitsOf(view, service).includes(by)) return false;

  const record = view.catalog.get(by)?.flotilla.backup?.of ?? "";
  return savedThroughOf(view.state, record) < lastStartOf(now, service);
}

/** Whether the newest data of the service are on its machine. After a move, they get there only with its next start. */
export const hasDataAtHome = (view: View, service: string): boolean =>
  view.state.newestData.get(service)?.machine === (view.homeOf(service) ?? "");

/** After `save`: whether the latest snapshot has every write. A service that has moved since its stop was saved before that. */
export function isSavedAsStopped(view: View, by: string): boolean {
  const service = serviceOfBackup(view, by);
  const dataset = view.state.newestData.get(service);
  if (!dataset || hasDataAtHome(view, service)) return dataset !== undefined;

  return archivedBy(by)
    ? savedThroughOf(view.state, by) >= dataset.stay
    : dataset.departure?.isSaved === true;
}

/** The result of `lastStartOf`, if the backup unit is to run for its stopped service now. */
export function requestedStoppedBackup(view: View, by: string): number | undefined {
  const generation = view.stoppedBackups?.get(by);
  return generation !== undefined && isStopped(view, serviceOfBackup(view, by)) ? generation : undefined;
}

/** The same, from the drop-in with which the unit has run. */
export function stoppedBackupIn(dropIn: string | undefined): number | undefined {
  const generation = /\bBACKUP_THROUGH=(\d+)/.exec(dropIn ?? "")?.[1];
  return generation === undefined ? undefined : Number(generation);
}
