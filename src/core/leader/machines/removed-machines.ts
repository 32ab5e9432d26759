// A machine can be removed from the cluster while it is unreachable, and its units may still run. The leader keeps
// trying to reach such a machine, and then stops and removes them.

import { sleep } from "../../../util/clock.ts";
import { describeError, hasCode } from "../../../util/error.ts";
import type { Replica } from "../../cluster/apply.ts";
import { leftBehind } from "../../cluster/placements.ts";
import { removedMachineOfOldCluster } from "../../cluster/restore.ts";
import type { ClusterState, MachineRecord } from "../../cluster/state.ts";
import { observeUnits } from "../../reconcile/observed-units.ts";
import { isRunning } from "../../reconcile/plan.ts";
import type { LeaderContext } from "../context.ts";
import { expectMachine } from "./controller.ts";
import { createUnitWork } from "./unit-work.ts";

/** Delay before another try to reach a removed machine, in milliseconds. */
const RETRY_MS = 10_000;

const machineToClean = (state: ClusterState, id: string): MachineRecord | undefined =>
  removedMachineOfOldCluster(state, id) ?? leftBehind(state, id);

/**
 * Stops the units on a machine that was removed while unreachable, as soon as it is reachable again. After a restore or a rescue,
 * these may be the exclusive units of the former cluster (lease.md, rule 29).
 */
export function cleanRemovedMachines(context: LeaderContext, replica: Replica): { end(): void } {
  const { clock, view, log } = context;
  const awaited = new Map<string, AbortController>();

  const wait = async (id: string, signal: AbortSignal): Promise<void> => {
    await context.firstRound.over;
    for (let problem = ""; ; await sleep(clock, RETRY_MS)) {
      const machine = machineToClean(view.state, id);
      if (!machine || signal.aborted) return;

      const attempt = removedMachineOfOldCluster(view.state, id)
        ? cleanFormerMachine(context, machine, signal)
        : clean(context, machine, signal);

      await attempt.catch((error) => {
        if (!signal.aborted && describeError(error) !== problem) {
          log("info", `could not clean up the removed machine yet: ${describeError(error)}`, { machine: id });
        }

        problem = describeError(error);
      });
    }
  };

  const update = (machines: Iterable<string>): void => {
    for (const id of machines) {
      const isAwaited = machineToClean(view.state, id) !== undefined;
      if (isAwaited === awaited.has(id)) continue;

      awaited.get(id)?.abort();
      awaited.delete(id);
      if (!isAwaited) continue;

      const waiting = new AbortController();
      awaited.set(id, waiting);
      void wait(id, waiting.signal);
    }
  };

  const stopListening = replica.onChange((changes) => changes !== "all" && update(changes.machines));
  update(view.state.leftLeases.keys());

  return {
    end: () => {
      stopListening();
      for (const waiting of awaited.values()) waiting.abort();
    },
  };
}

/** Cleans a machine of the former cluster. There is nothing to stop if it has retired, or another host has its address. */
async function cleanFormerMachine(
  context: LeaderContext,
  machine: MachineRecord,
  signal: AbortSignal,
): Promise<void> {
  const found = await clean(context, machine, signal).catch((error: unknown) => {
    if (!hasCode(error, "session-cluster", "host-key-changed", "machine-id-changed")) {
      throw error;
    }

    return null;
  });

  await context.propose({ kind: "end-pursuit", machine: machine.id, found });
}

/** Stops and removes all units there: nothing is wanted on a machine that the state does not have. Returns those that ran. */
async function clean(context: LeaderContext, machine: MachineRecord, signal: AbortSignal): Promise<string[]> {
  const { id } = machine;
  const link = await context.connect(machine, signal, async () => {}, false);
  const close = () => link.close();
  signal.addEventListener("abort", close);

  try {
    // As with any machine (lease.md, rule 8).
    await context.confirm();
    expectMachine(link, id);

    const observedUnits = await observeUnits(
      link,
      () => false,
      () => {},
      context.clock,
    );

    const tries = { fail: () => {}, succeed: () => {}, explain: () => {} };
    const work = createUnitWork({ context, machineId: id, link, observedUnits, tries, onWake: () => {} });
    const left = new Set([...observedUnits.units(), ...(context.view.state.loose.get(id) ?? [])]);
    const found = [...left].filter((unit) => isRunning(observedUnits.of(unit))).sort();

    await Promise.all([...left].map((unit) => work.settleNow(unit)));
    return found;
  } finally {
    signal.removeEventListener("abort", close);
    link.close();
  }
}
