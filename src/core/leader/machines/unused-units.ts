// Tells the work on one machine when to ask ../../reconcile/unused.ts again.

import { sleep } from "../../../util/clock.ts";
import { describeError } from "../../../util/error.ts";
import type { ConnectedMachine } from "../../reconcile/hooks.ts";
import { findOwnUsers } from "../../reconcile/own-users.ts";
import { isAlive, isRunning, type Step } from "../../reconcile/plan.ts";
import { notesBeforeStart, planUsage, stopsUnasked } from "../../reconcile/unused.ts";
import type { Wanted } from "../../reconcile/wanted.ts";

/** How long a release waits for the stops of unused units, and how often it looks, in milliseconds. */
const WAIT_MS_MAX = 10_000;
const POLL_MS = 50;

/** The states of the machine's own units are not observed, so systemd is asked again after this many milliseconds. */
const ASK_AGAIN_MS = 5_000;

interface UnusedUnits {
  /** The next step for an installed unit. */
  stepFor(unit: string, isNew: boolean): Step | undefined;
  /** Asks systemd before the stop of an unused unit, which is put off while a unit of the machine's own needs it. */
  mayStop(unit: string): Promise<boolean>;
  /** The steps for other units that have to precede a start of `user`. */
  beforeStart(user: string): ReturnType<typeof notesBeforeStart>;
  /** Records which units the step is about to stop although no request has named them. It never keeps the step from running. */
  announce(unit: string, wanted: Wanted, step: Step): Promise<void>;
  /** Wakes the units for which a change of `user` has made a step necessary. */
  review(user: string): void;
  /**
   * Resolves when what the group of `user` has pulled in has stopped, so that two machines do not run it at once. The wait
   * is limited, because the user is down meanwhile. Undefined if there is nothing to wait for.
   */
  untilStopped(user: string): Promise<void> | undefined;
}

export function createUnusedUnits(
  { context: { view, clock, propose, log }, machineId, link, observedUnits }: ConnectedMachine,
  onWake: (unit: string) => void,
): UnusedUnits {
  const kept = new Set<string>();
  const here = { view, machine: machineId, observed: observedUnits, kept };
  const watchers = new Map<string, Set<string>>();

  const isShuttingDown = (): boolean => view.state.machines.get(machineId)?.status === "draining";

  const mayStop = async (unit: string): Promise<boolean> => {
    if (
      isRunning(observedUnits.of(unit)) &&
      (await findOwnUsers(link, observedUnits, unit, "any")).length > 0
    ) {
      kept.add(unit);
      clock.after(ASK_AGAIN_MS, () => {
        kept.delete(unit);
        if (!link.commands.reason) onWake(unit);
      });
    }

    // A new user may have come meanwhile.
    return stepFor(unit)?.do === "stop-unused";
  };

  const stepFor = (unit: string, isNew = false): Step | undefined => {
    const { step, watched = [] } = planUsage(here, unit, isNew);
    for (const user of watched) watchers.set(user, (watchers.get(user) ?? new Set()).add(unit));

    return step;
  };

  const announce: UnusedUnits["announce"] = async (unit, wanted, step) => {
    const seen = observedUnits.of(unit);
    if (!isAlive(seen) || seen.isForeign || isShuttingDown()) return;

    const warn = (error: unknown): void =>
      log("warning", `could not record what stops: ${describeError(error)}`, { machine: machineId, unit });

    // A stop must not wait for a quorum.
    const record = (stopped: string, reason: string): void =>
      void propose({ kind: "also-stopped", unit: stopped, machine: machineId, reason }).catch(warn);

    if (step.do === "stop-unused") return record(unit, step.reason);
    if (stopsUnasked(here, unit, wanted)) record(unit, "no launched unit uses it any more");

    await findOwnUsers(link, observedUnits, unit, "stopped").then((users) => {
      // Flotilla's transient units, such as the connection to a standby, belong to the unit that stops.
      for (const user of users) if (!user.startsWith("flotilla-")) record(user, `it depends on ${unit}`);
    }, warn);
  };

  const isAnyStopping = (group: ReadonlySet<string>): boolean =>
    [...observedUnits.units()].some(
      (unit) =>
        observedUnits.of(unit).users?.some((user) => group.has(user)) && stepFor(unit)?.do === "stop-unused",
    );

  const poll = async (group: ReadonlySet<string>): Promise<void> => {
    for (const endMs = clock.now() + WAIT_MS_MAX; clock.now() < endMs && isAnyStopping(group);) {
      await sleep(clock, POLL_MS);
    }
  };

  return {
    stepFor,
    mayStop,
    announce,
    beforeStart: (user) => notesBeforeStart(here, user),
    review: (user) => {
      const units = watchers.get(user) ?? [];
      watchers.delete(user);

      for (const unit of units) if (stepFor(unit)) onWake(unit);
    },
    untilStopped: (user) => {
      const group = new Set(view.catalog.group(user));
      return !isShuttingDown() && isAnyStopping(group) ? poll(group) : undefined;
    },
  };
}
