// Answers whether a service would lose all its data with its machine. The answer follows from the present standby and
// repository alone, so it is the same for a new cluster, a rescued one and one that has shrunk.

import { isBeingRemoved } from "../../../core/cluster/machines.ts";
import type { View } from "../../../core/schedule/view.ts";
import { derivedNames } from "../options/data.ts";
import { dataLossesOf } from "./data-loss.ts";

/** How a service with snapshots can get its first one elsewhere; undefined if a standby or a repository has one. */
export function remedyForMissingCopy(view: View, unit: string): string | undefined {
  const { state, catalog } = view;

  // Only the existence of a snapshot matters here, so any time will do.
  const loss = dataLossesOf(view, unit, 0).find(({ kind }) => kind === "writes");
  if (loss?.kind !== "writes" || loss.missingMs !== null) {
    return undefined;
  }

  const archive = catalog.get(unit)?.flotilla.data && derivedNames(unit).archive;
  if (archive && state.backups.get(archive)?.at) {
    return undefined;
  }

  if (!loss.isCopy || loss.standby !== undefined) {
    const first = loss.standby === undefined ? "backup" : `replication to ${loss.standby}`;
    return `no ${first} has completed yet; run flotillactl backup run ${unit}`;
  }

  if (archive && state.units.has(archive)) {
    return `it has no standby, and no backup to its repository has completed yet; see flotillactl journal ${archive}`;
  }

  const machines = [...state.machines.values()].filter((one) => !one.isWitness && !isBeingRemoved(one));
  if (machines.length < 2) return "add a second machine, or set DataBackup=";

  return state.newestData.get(unit)?.isMarked
    ? `it has no standby yet, which needs another machine that can run it; see flotillactl why ${unit}, or set DataBackup=`
    : "it has no standby yet, which needs the running service to have files in its data directory, and that must not be a mount point";
}
