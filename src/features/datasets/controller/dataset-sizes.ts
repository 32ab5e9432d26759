// Measures the datasets whose standby may change, so that ../decisions/full-copy.ts can estimate what that would cost.

import type { LeaderContext } from "../../../core/leader/context.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import { describeError } from "../../../util/error.ts";
import { fullCopyMs } from "../decisions/full-copy.ts";
import { specOf } from "../decisions/spec.ts";
import { linkTo } from "./link.ts";

const VALID_MS_MIN = 600_000;

/** A size is valid for this many times as long as its measurement took, which reads every directory. */
const VALID_FACTOR = 200;

/** It is notified of units. Each machine measures one dataset at a time, because sshd allows few sessions. */
export function measureDatasets(
  context: LeaderContext,
  isNeeded: (unit: string) => boolean,
  onMeasured: (units: readonly string[]) => void,
): LeaderComponent {
  const { view, clock, log, situation } = context;
  const { newestData } = view.state;
  const sizes: NonNullable<typeof view.datasetSizes> = new Map();
  view.datasetSizes = sizes;

  const isDue = (unit: string): boolean =>
    newestData.has(unit) && fullCopyMs(situation(), unit) === undefined && isNeeded(unit);

  const measure = async (machine: string, unit: string): Promise<number> => {
    try {
      const { directory = "" } = specOf(view.catalog, unit);
      const size = await linkTo(context, machine).measureData("size", directory, "0");
      return /^\d+$/.test(size) ? Number(size) : Infinity;
    } catch (error) {
      log("warning", `could not measure the dataset: ${describeError(error)}`, { unit, machine });
      return Infinity;
    }
  };

  const queue = createQueue<string>(context, {
    decide: (machine) => {
      const task = [...view.placedOn(machine)].find(isDue);
      return task === undefined ? {} : { task };
    },
    perform: async (machine, unit) => {
      const beganMs = clock.now();
      const bytes = await measure(machine, unit);
      const validMs = Math.max(VALID_MS_MIN, VALID_FACTOR * (clock.now() - beganMs));
      sizes.set(unit, { bytes, validUntilMs: clock.now() + validMs });
      onMeasured([unit]);
    },
  });

  return {
    look: (changed) => {
      const units = [...changed];
      for (const unit of units) if (!newestData.has(unit)) sizes.delete(unit);
      queue.look(new Set(units.filter(isDue).flatMap((unit) => view.homeOf(unit) ?? [])));
    },
    end: queue.end,
  };
}
