// Several machines may have a copy of a service's data, and the cluster must know which is the newest. When the service
// runs in a new placement, this part of the leader marks the data on the machine, and then records that in the state.

import { generationAfterOutage } from "../../../core/cluster/generations.ts";
import { placementNumberOf } from "../../../core/cluster/placement-history.ts";
import type { Placement } from "../../../core/cluster/state.ts";
import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { FlotillaError } from "../../../util/error.ts";
import { dataOf, isAhead, newestDataCommand, noteLastPlacement } from "../scripts/data-marks.ts";
import { lastOwnBackup } from "../state/dataset.ts";
import { noteOlderData } from "./older-data.ts";

/** An empty directory is not marked, and has no standby. Its first file is unprotected until the next attempt. */
export const MARK_INTERVAL_MS = 5_000;

/** The names of btrfs snapshots have twelve digits for a placement number. */
const MARKER_MAX = 5e11;

/**
 * Records where the newest data of a service are, once per placement, when it is seen running. The machine marks the data
 * first, so data without the mark are older than the record.
 */
export function createDataWatch(context: LeaderContext): LeaderComponent {
  const { view, propose, controllers } = context;
  const { placements, units, newestData } = view.state;

  /** For each service, the unit that knows its directory: see `dataOf`. */
  const markedBy = new Map<string, string | undefined>();

  /** Which data the service has there; undefined if that is not known yet. */
  const findOrigin = async (unit: string, { machine, ...placement }: Placement) => {
    const by = markedBy.get(unit);
    const known = newestData.get(unit);
    if (by === undefined) return known === undefined || known.machine === machine ? "kept" : "left";

    const newest = known?.isMarked ? known.stay : undefined;
    return controllers
      .get(machine)
      ?.link?.markData({ by, placementNumber: placementNumberOf(placement), newest, aheadMax: MARKER_MAX });
  };

  /**
   * Whether the service has started again since an outage, with a number from before it. Another machine may have a higher marker,
   * which the members have forgotten.
   */
  const isNumberOutdated = (placement: Placement): boolean => {
    if (markedBy.get(placement.unit) === undefined) return false;

    const returnedAt = view.state.machines.get(placement.machine)?.clusterReturnedAt ?? 0;
    const skippedTo = generationAfterOutage(view.state, returnedAt);
    return placementNumberOf(placement) < skippedTo && skippedTo < placement.generation;
  };

  const renumberAbove = async (placement: Placement, marker: number): Promise<void> => {
    const { unit } = placement;
    resultOf(await propose({ kind: "renumber-placement", unit, stay: placementNumberOf(placement), marker }));
  };

  const queue = createQueue<Placement>(context, {
    backoffMs: [500, MARK_INTERVAL_MS],
    /** The placement of a running service, if it is not recorded yet. */
    decide: (unit) => {
      const placement = placements.get(unit);
      if (!placement || !units.has(unit)) return {};

      const { active, started } = controllers.get(placement.machine)?.units?.of(unit) ?? {};
      if (active !== "active" || started !== placement.generation) return {};

      const known = newestData.get(unit);
      const isKnown =
        known?.stay === placementNumberOf(placement) && (known.isMarked || markedBy.get(unit) === undefined);
      return isKnown && !isNumberOutdated(placement) ? {} : { task: placement };
    },
    perform: async (unit, placement) => {
      if (isNumberOutdated(placement)) return renumberAbove(placement, placement.generation);

      const origin = await findOrigin(unit, placement);
      const { machine } = placement;
      const [placementNumber, isMarked] = [placementNumberOf(placement), markedBy.get(unit) !== undefined];
      if (isAhead(origin)) return renumberAbove(placement, Number(origin.split(" ")[1]));

      const isNews = origin !== "stale" || newestData.get(unit)?.staleStay !== placementNumber;

      const known = newestData.get(unit);
      if (origin === "restored" && known?.machine === machine && known.paths) {
        await noteOlderData(
          context,
          unit,
          { ...known, ...known.paths, ...lastOwnBackup(view.state, unit) },
          "returned",
        );
      }

      if (origin !== undefined && origin !== "unmarked" && isNews) {
        resultOf(await propose(newestDataCommand(view, placement, origin, isMarked)));
      }

      // Somebody may still bring the newest data there.
      if (newestData.get(unit)?.stay !== placementNumber) {
        throw new FlotillaError(
          "data-unmarked",
          `the state of its data on machine ${machine} is ${origin ?? "unknown"}`,
        );
      }
    },
  });

  return {
    look: (changed) => {
      for (const unit of changed) if (!units.has(unit)) markedBy.delete(unit);
      const data = [...changed].flatMap((unit) => dataOf(view, unit) ?? []);
      for (const { unit, by } of data) markedBy.set(unit, by);
      queue.look(data.map(({ unit }) => unit));
    },
    end: queue.end,
  };
}

/** Records the data of units that are about to be destroyed. Afterwards their directories are no longer known. */
export async function noteBeforeDestroy(
  context: Pick<LeaderContext, "view" | "propose" | "controllers">,
  names: readonly string[],
): Promise<void> {
  for (const name of names) {
    const { link, units } = context.controllers.get(context.view.homeOf(name) ?? "") ?? {};
    if (link && units) await noteLastPlacement(context, link, units, name);
  }
}
