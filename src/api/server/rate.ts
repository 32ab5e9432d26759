import type { Clock } from "../../util/clock.ts";
import { Refusal } from "./explain.ts";

/** Most clients that are remembered. The client that has been silent longest is forgotten first. */
const CLIENTS_MAX = 10_000;

/** Counts a client's request. Throws "rate-limited" when it sends too many. */
export type Rate = (client: string) => void;

/** A token bucket for each client: it gains `perSecond` requests a second, and holds those of two seconds. */
export function createRate(clock: Pick<Clock, "now">, perSecond: number): Rate {
  const full = 2 * perSecond;
  const buckets = new Map<string, { readonly left: number; readonly atMs: number }>();
  return (client) => {
    const nowMs = clock.now();
    const { left, atMs } = buckets.get(client) ?? { left: full, atMs: nowMs };
    const allowed = Math.min(full, left + ((nowMs - atMs) / 1000) * perSecond);
    buckets.delete(client); // A map keeps the order of insertion: the last is the newest.
    buckets.set(client, { left: allowed < 1 ? allowed : allowed - 1, atMs: nowMs });
    for (const longestSilent of buckets.keys()) {
      if (buckets.size <= CLIENTS_MAX) break;
      buckets.delete(longestSilent);
    }
    if (allowed >= 1) return;
    const seconds = Math.ceil((1 - allowed) / perSecond);
    throw new Refusal(
      "rate-limited",
      `rate limit of ${perSecond} requests per second exceeded`,
      `retry in ${seconds} s`,
      {
        "Retry-After": String(seconds),
      },
    );
  };
}
