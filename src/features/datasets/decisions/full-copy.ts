// A new standby begins with a full copy, so a change of standby pays only if that is short. This file estimates its
// duration from the size of the dataset, which the leader measures when a decision needs it.

import { supports } from "../../../core/format.ts";
import type { Situation } from "../../../core/leader/decisions/situation.ts";
import { AMPLE_PERCENT, bytesAbove, pooledDirectoryOf, poolOf } from "./pool-space.ts";
import { specOf } from "./spec.ts";

declare module "../../../core/schedule/view.ts" {
  interface View {
    /** By service, as this leader last measured them. */
    datasetSizes?: Map<string, DatasetSize>;
  }
}

interface DatasetSize {
  /** Infinite if the measurement has failed, or took too long. */
  readonly bytes: number;
  readonly validUntilMs: number;
}

/** What a slow disk or a network of 100 Mbit/s achieves. */
const BYTES_PER_SECOND = 10_000_000;

/** How long a full copy of a dataset would take, in milliseconds; undefined if it has to be measured first. */
export function fullCopyMs({ view, nowMs }: Situation, unit: string): number | undefined {
  const size = view.datasetSizes?.get(unit);
  if (!size || nowMs >= size.validUntilMs) return undefined;

  return (1_000 * size.bytes) / Math.min(BYTES_PER_SECOND, view.state.transferRate ?? Infinity);
}

/** Whether a full copy would leave the machine's pool with ample space. The space outside the pools is unknown. */
export function hasAmpleRoom(now: Situation, unit: string, machine: string): boolean {
  if (pooledDirectoryOf(now.view, unit) === undefined) return true;

  const pool = poolOf(now, machine);
  return (
    pool !== undefined && bytesAbove(pool, AMPLE_PERCENT) >= (now.view.datasetSizes?.get(unit)?.bytes ?? 0)
  );
}

/**
 * Whether a service may get another standby before it has to. It must run, or no copy would follow. With restic, only the standby
 * has the history of the snapshots, and a new one would begin without it.
 */
export function mayChangeStandby({ view, machines }: Situation, unit: string): boolean {
  const { standby, standbyRepository, directory } = specOf(view.catalog, unit);
  return (
    supports(view.state, "standby-handovers") &&
    standby !== undefined &&
    standbyRepository === undefined &&
    directory !== undefined &&
    machines.get(view.homeOf(unit) ?? "")?.units?.of(unit).active === "active"
  );
}
