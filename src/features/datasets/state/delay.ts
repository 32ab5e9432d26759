import type { UnitRecord } from "../../../core/cluster/state.ts";

type DataDelayFields = Pick<UnitRecord, "hasDataDelay" | "delayReductionS">;

/** The fields that determine a service's default failover delay. They pass from each of its definitions to the next. */
export function dataDelayFields({ hasDataDelay, delayReductionS }: DataDelayFields = {}): DataDelayFields {
  if (!hasDataDelay) return {};
  return delayReductionS ? { hasDataDelay, delayReductionS } : { hasDataDelay };
}
