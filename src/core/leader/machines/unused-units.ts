// Tells the work on one machine when to ask ../../reconcile/unused.ts again.

import { sleep } from "../../../util/clock.ts";
import type { ConnectedMachine } from "../../reconcile/hooks.ts";
import type { Step } from "../../reconcile/plan.ts";
import { planUsage } from "../../reconcile/unused.ts";

/** How long a release waits for the stops of unused units, and how often it looks, in milliseconds. */
const WAIT_MS_MAX = 10_000;
const POLL_MS = 50;

interface UnusedUnits {
  /** The next step for an installed unit. */
  stepFor(unit: string): Step | undefined;
  /** Wakes the units for which a change of `user` has made a step necessary. */
  review(user: string): void;
  /**
   * Resolves when what the group of `user` has pulled in has stopped, so that two machines do not run it at once. The wait
   * is limited, because the user is down meanwhile. Undefined if there is nothing to wait for.
   */
  untilStopped(user: string): Promise<void> | undefined;
}

export function createUnusedUnits(
  { context: { view, clock }, machineId, observedUnits }: ConnectedMachine,
  onWake: (unit: string) => void,
): UnusedUnits {
  const here = { view, machine: machineId, observed: observedUnits };
  const watchers = new Map<string, Set<string>>();

  const stepFor = (unit: string): Step | undefined => {
    const { step, watched = [] } = planUsage(here, unit);
    for (const user of watched) watchers.set(user, (watchers.get(user) ?? new Set()).add(unit));

    return step;
  };

  const isAnyStopping = (group: ReadonlySet<string>): boolean =>
    [...observedUnits.units()].some(
      (unit) =>
        observedUnits.of(unit).users?.some((user) => group.has(user)) && stepFor(unit)?.do === "stop-unused",
    );

  const poll = async (group: ReadonlySet<string>): Promise<void> => {
    for (const endMs = clock.now() + WAIT_MS_MAX; clock.now() < endMs && isAnyStopping(group); ) {
      await sleep(clock, POLL_MS);
    }
  };

  return {
    stepFor,
    review: (user) => {
      const units = watchers.get(user) ?? [];
      watchers.delete(user);

      for (const unit of units) if (stepFor(unit)) onWake(unit);
    },
    untilStopped: (user) => {
      const group = new Set(view.catalog.group(user));
      const isShuttingDown = view.state.machines.get(machineId)?.status === "draining";

      return !isShuttingDown && isAnyStopping(group) ? poll(group) : undefined;
    },
  };
}
