// A new leader knows nothing of the machines until it has connected to them. A request that needs their state waits
// here for a short time, instead of getting a wrong answer.

import { sleep } from "../../util/clock.ts";
import { scaleTimeout } from "../machine/ssh/lifetime.ts";
import type { LeaderContext } from "./context.ts";
import { isUnobserved } from "./decisions/situation.ts";

/** Counted from the election. Unless the lease is long, it is shorter than a client's wait for an answer. */
const WAIT_MS_MAX = 20_000;
const POLL_MS = 25;

/** Waits until a new leader has observed these machines, by default all, or has found that they are away. */
export async function untilObserved(
  { clock, controllers, situation }: LeaderContext,
  machines: readonly string[] = [...controllers.keys()],
): Promise<void> {
  const endMs =
    situation().electedMs + scaleTimeout(WAIT_MS_MAX, { patienceMs: situation().view.state.lease.ttlMs });
  while (clock.now() < endMs && machines.some((id) => isUnobserved(situation(), id))) {
    await sleep(clock, POLL_MS);
  }
}

const RECONNECT_MS_MAX = 8_000;

/** A leader that has stalled loses all its connections at once. This waits for the first one to return. */
export async function untilAnyReachable({ clock, controllers, view }: LeaderContext): Promise<void> {
  const endMs = clock.now() + scaleTimeout(RECONNECT_MS_MAX, { patienceMs: view.state.lease.ttlMs });
  const areAllAway = (): boolean => [...controllers.values()].every(({ phase }) => phase === "away");
  while (controllers.size > 0 && areAllAway() && clock.now() < endMs) await sleep(clock, POLL_MS);
}
