// A failover from a snapshot discards writes that the service has acknowledged. One plain machine would have kept them,
// so only a limit that the user has written allows it. placement.ts applies the limit.

import { supports } from "../../../core/format.ts";
import type { Catalog } from "../../../core/schedule/catalog.ts";
import type { View } from "../../../core/schedule/view.ts";
import { formatTimeSpan } from "../../../core/unit/values.ts";
import { parseLossLimit } from "../options/loss-limit.ts";
import { isProtected } from "./data-loss.ts";
import { isRestored, specOf } from "./spec.ts";

/** MaxDataLoss= of the service, or else of its backup and restore units. */
export const ownLimitMs = (catalog: Catalog, unit: string): number | undefined =>
  catalog.get(unit)?.flotilla.maxDataLossMs ?? specOf(catalog, unit).maxDataLossMs;

/** The limit of a service with snapshots; undefined if neither its units nor the cluster file state one. */
export const statedLimitMs = ({ catalog, state }: View, unit: string): number | undefined =>
  ownLimitMs(catalog, unit) ?? (state.maxDataLoss === null ? undefined : parseLossLimit(state.maxDataLoss));

/** How many milliseconds of writes a failover may lose without consent. The cluster's limit covers only snapshots. */
export function maxDataLossMs(view: View, unit: string): number {
  if (isRestored(view, unit)) return statedLimitMs(view, unit) ?? 0;
  return ownLimitMs(view.catalog, unit) ?? (isProtected(view, unit) ? 0 : Number.POSITIVE_INFINITY);
}

/** Why a failover that exceeds the limit must wait. */
export function describeLimit(view: View, unit: string): string {
  if (!isRestored(view, unit) || statedLimitMs(view, unit) !== undefined) {
    return `the limit is ${formatTimeSpan(maxDataLossMs(view, unit))}`;
  }

  return supports(view.state, "loss-limit")
    ? "neither MaxDataLoss= nor max_data_loss in cluster.toml allows a loss"
    : "max_data_loss in cluster.toml takes effect only when every member has been upgraded";
}
