import type { Placement } from "../../../core/cluster/state.ts";
import { supports } from "../../../core/format.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { createQueue, type Part } from "../../../core/leader/queue.ts";
import { resultOf } from "../../../core/leader/requests/answer.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import type { ObservedUnits } from "../../../core/reconcile/observed-units.ts";
import type { View } from "../../../core/schedule/view.ts";
import { parseUnitName } from "../../../core/unit/name.ts";
import { FlotillaError } from "../../../util/error.ts";
import { restorerOf } from "../decisions/backup-roles.ts";
import { keepersInGroup } from "../decisions/last-backup.ts";
import { describeDirectory, lostStateOf } from "../decisions/own-state.ts";
import { archivedBy } from "../options/data.ts";
import { stayOf } from "../state/newest-data.ts";

/**
 * Records where the newest data of units are: once for each stay, when the unit is seen running. The machine marks the data
 * first, so data without the mark are older than the record.
 */
export function createDataWatch(context: LeaderContext): Part {
  const { view, propose, controllers } = context;
  const { placements, units, newestData } = view.state;
  /** The unit that knows where the data of each unit are: see `dataOf`. */
  const knowing = new Map<string, string | undefined>();

  /** Which data the unit has there; undefined: that is not known yet. */
  const findOrigin = async (unit: string, { machine, ...placement }: Placement) => {
    const by = knowing.get(unit);
    const known = newestData.get(unit);
    if (by === undefined) return known === undefined || known.machine === machine ? "kept" : "left";
    const newest = known?.isMarked ? known.stay : undefined;
    return controllers.get(machine)?.link?.markData({ by, stay: stayOf(placement), newest });
  };
  const queue = createQueue<Placement>(context, {
    restMs: [500, 600_000],
    /** The placement of a running unit whose stay is not recorded yet. */
    decide: (unit) => {
      const placement = placements.get(unit);
      if (!supports(view.state, "newest-data") || !placement || !units.has(unit)) return {};
      const { active, started } = controllers.get(placement.machine)?.units?.of(unit) ?? {};
      if (active !== "active" || started !== placement.generation) return {};
      const known = newestData.get(unit);
      const isKnown =
        known?.stay === stayOf(placement) && (known.isMarked || knowing.get(unit) === undefined);
      return isKnown ? {} : { task: placement };
    },
    perform: async (unit, placement) => {
      const origin = await findOrigin(unit, placement);
      const { machine } = placement;
      const [stay, isMarked] = [stayOf(placement), knowing.get(unit) !== undefined];
      const isNews = origin !== "stale" || newestData.get(unit)?.staleStay !== stay;
      if (origin !== undefined && origin !== "unmarked" && isNews)
        resultOf(
          await propose({
            kind: "newest-data",
            unit,
            machine,
            stay,
            origin,
            isMarked,
            ...leftBy(view, unit),
          }),
        );
      // Somebody may still bring the newest data there.
      if (newestData.get(unit)?.stay !== stay)
        throw new FlotillaError(
          "data-unmarked",
          `the state of its data on machine ${machine} is ${origin ?? "unknown"}`,
        );
    },
  });
  return {
    look: (changed) => {
      for (const unit of changed) if (!units.has(unit)) knowing.delete(unit);
      const data = [...changed].flatMap((unit) => dataOf(view, unit) ?? []);
      for (const { unit, by } of data) knowing.set(unit, by);
      queue.look(data.map(({ unit }) => unit));
    },
    end: queue.end,
  };
}

/**
 * Call it before a unit leaves its machine. A unit with data may have run there while the leader had no connection. Then its
 * newest data are there, and have to be saved or kept. Only the unit that restores them knows where, and it may be the first to
 * leave.
 */
export async function noteLastStay(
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
  const stay = stayOf(placement);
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

function leftBy({ state, catalog }: View, unit: string): { left?: string[] } {
  const left = lostStateOf(catalog, unit).map(describeDirectory);
  return supports(state, "left-directories") && left.length > 0 ? { left } : {};
}

/** Records the data of units that are about to be destroyed. Afterwards their directories are no longer known. */
export async function noteBeforeDestroy(
  context: Pick<LeaderContext, "view" | "propose" | "controllers">,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    const { link, units } = context.controllers.get(context.view.homeOf(name) ?? "") ?? {};
    if (link && units) await noteLastStay(context, link, units, name);
  }
}

interface Data {
  readonly unit: string;
  /**
   * The unit that restores or saves it, and so knows its directory; undefined: there is none, and the data stay where they are.
   */
  readonly by: string | undefined;
}

/** The unit whose data change with `name`: that unit itself, or the one that it saves or restores. */
function dataOf({ catalog }: View, name: string): Data | undefined {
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
    by: keepersInGroup(catalog, name).find((one) => catalog.get(one)?.flotilla.backup?.of === name),
  };
}
