import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { ObservedUnits } from "../../../core/reconcile/observed-units.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { describeError } from "../../../util/error.ts";
import { restorerOf } from "../decisions/backup-roles.ts";
import { backupUnitsInGroup } from "../decisions/last-backup.ts";
import { describeDirectory, lostStateOf } from "../decisions/own-state.ts";
import { archivedBy } from "../options/data.ts";

// Records what happened on a machine while the leader had no connection to it.

/** Looks for backups that ended while the leader had no connection. Signals report all later ones. */
export async function noteMissedRuns(
  { view, log, observed }: LeaderContext,
  link: MachineLink,
  observedUnits: ObservedUnits,
): Promise<void> {
  const savers = [...observedUnits.units()].filter(
    (unit) => view.catalog.get(unit)?.flotilla.backup !== undefined,
  );
  for (const unit of savers) {
    try {
      const run = await link.lastRun(unit);
      const { state } = observedUnits.of(unit);
      if (!run || state?.active !== "inactive" || state.run) continue;
      observedUnits.noteState({ ...state, run: { ...run, isPast: true } });
      observed([unit]);
    } catch (error) {
      log("info", describeError(error), { unit });
    }
  }
}

/**
 * Call it before a unit leaves its machine. A unit with data may have run there while the leader had no connection. Then its
 * newest data are there, and have to be saved or kept. Only the unit that restores them knows where, and it may be the first to
 * leave.
 */
export async function noteLastPlacement(
  { view, propose }: Pick<LeaderContext, "view" | "propose">,
  link: MachineLink,
  observedUnits: ObservedUnits,
  name: string,
): Promise<void> {
  const unit = dataOf(view, name)?.unit ?? name;
  const by = dataOf(view, unit)?.by;
  const placement = view.state.placements.get(unit);
  const known = view.state.newestData.get(unit);
  if (
    !supports(view.state, "newest-data") ||
    by === undefined ||
    placement?.machine !== link.inventory.machineId
  )
    return;
  const stay = placementNumberOf(placement);
  if ((known && known.stay >= stay) || known?.staleStay === stay) return;
  const { active, started = 0 } = observedUnits.of(unit);
  const isSeen = active === "active" && started >= stay;
  const newest = known?.isMarked ? known.stay : undefined;
  // A new number outdates directories that other machines restored from an earlier snapshot and never used.
  const isHome = known?.machine === placement.machine;
  const origin = await link.markData({ by, stay, newest, ...(isSeen || isHome ? {} : { ifRan: unit }) });
  if (origin === "unmarked") return;
  const { machine } = placement;
  await propose({ kind: "newest-data", unit, machine, stay, origin, isMarked: true, ...leftBy(view, unit) });
}

export function leftBy({ state, catalog }: View, unit: string): { left?: string[] } {
  const left = lostStateOf(catalog, unit).map(describeDirectory);
  return supports(state, "left-directories") && left.length > 0 ? { left } : {};
}

interface Data {
  readonly unit: string;
  /**
   * The unit that restores or saves it, and so knows its directory; undefined: there is none, and the data stay where they are.
   */
  readonly by: string | undefined;
}

/** The unit whose data change with `name`: that unit itself, or the one that it saves or restores. */
export function dataOf({ catalog }: View, name: string): Data | undefined {
  if (archivedBy(name) !== undefined) return undefined;
  const { restores, backup } = catalog.get(name)?.flotilla ?? {};
  const unit = restores ?? backup?.of;
  // Instances of a saved template have the same data, and keep each other up to date.
  if (unit !== undefined) return parseUnitName(unit).isTemplate ? undefined : { unit, by: name };
  const restorer = restorerOf(catalog, name);
  if (restorer !== undefined) return { unit: name, by: restorer };
  if (catalog.get(name)?.volume?.access === "local") return { unit: name, by: undefined };
  if (catalog.get(name)?.flotilla.primary || lostStateOf(catalog, name).length === 0) return undefined;
  return {
    unit: name,
    by: backupUnitsInGroup(catalog, name).find((one) => catalog.get(one)?.flotilla.backup?.of === name),
  };
}
