// A client may know several members. It uses one until that fails, and then goes on to the next. While a stream is
// open, the member is also probed at intervals, because a machine that loses power closes no connection.

import type { Clock } from "../../util/clock.ts";
import type { Endpoint } from "./endpoint.ts";

/** `leaderless`: the member answers, but is cut off from the quorum, or there is none. */
export type Liveness = "up" | "leaderless" | "down";

const PROBE_INTERVAL_MS = 2_000;

/** Chooses the member that a client talks to. */
export interface Failover {
  current(): Endpoint;
  /** Goes on to the next member, unless a concurrent request has already done so. */
  leave(endpoint: Endpoint): void;
  /**
   * Calls `onLost` when a stream from this member has to be reopened. A member that loses power closes no connection, so an idle
   * stream cannot notice that by itself. The returned function ends the monitoring.
   */
  monitor(endpoint: Endpoint, onLost: () => void): () => void;
}

export function createFailover(
  endpoints: readonly [Endpoint, ...Endpoint[]],
  clock: Clock,
  probe: (endpoint: Endpoint, signal: AbortSignal) => Promise<Liveness>,
): Failover {
  let [current] = endpoints;

  // All streams from one member share its probes.
  const monitors = new Map<Endpoint, { readonly listeners: Set<() => void>; stop(): void }>();

  const leave = (endpoint: Endpoint): void => {
    if (endpoint === current) current = endpoints[endpoints.indexOf(endpoint) + 1] ?? endpoints[0];
  };

  async function isLost(endpoint: Endpoint, signal: AbortSignal): Promise<boolean> {
    const liveness = await probe(endpoint, signal);
    if (liveness !== "leaderless") return liveness === "down";

    // If no member has a leader, this member is as good as any.
    const others = endpoints.filter((other) => other !== endpoint);
    return (await Promise.all(others.map((other) => probe(other, signal)))).includes("up");
  }

  function startMonitor(endpoint: Endpoint) {
    const listeners = new Set<() => void>();
    const stopped = new AbortController();

    const check = async (): Promise<void> => {
      const hasFailed = await isLost(endpoint, stopped.signal);
      if (stopped.signal.aborted) return;

      cancel = clock.after(PROBE_INTERVAL_MS, check);
      if (!hasFailed) return;

      leave(endpoint);
      for (const listener of listeners) listener();
    };

    let cancel = clock.after(PROBE_INTERVAL_MS, check);

    const stop = (): void => {
      cancel();
      stopped.abort();
      monitors.delete(endpoint);
    };

    return { listeners, stop };
  }

  return {
    current: () => current,
    leave,
    monitor: (endpoint, onLost) => {
      const monitor = monitors.get(endpoint) ?? startMonitor(endpoint);
      monitors.set(endpoint, monitor);
      monitor.listeners.add(onLost);

      return () => {
        if (monitor.listeners.delete(onLost) && monitor.listeners.size === 0) monitor.stop();
      };
    },
  };
}
