// The lease cannot keep a machine's owner from starting a unit of the same name from their own file. The leader therefore
// asks the machines from time to time. On one that cannot run the cluster's unit, the name stands for another service.

import { isDeepStrictEqual } from "node:util";
import { callByAddress } from "../../../core/cluster/machine-names.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { RunningUnit } from "../../../core/machine/systemd/unit-state.ts";
import { findOwnRuns } from "../../../core/reconcile/own-files.ts";
import { admitsGroup } from "../../../core/schedule/fleet-rules.ts";
import type { Escape } from "../state.ts";

interface SecondRunWatch extends LeaderComponent {
  of(unit: string): Escape[];
}

const INTERVAL_MS = 10_000;

export function watchSecondRuns(leader: Leader): SecondRunWatch {
  const { view, clock, controllers, watchers } = leader;
  const { state } = view;
  const searches = new Map<string, { readonly nextMs: number; readonly found: readonly RunningUnit[] }>();

  const isExclusive = (unit: string): boolean => state.placements.get(unit)?.exclusive === true;

  const queue = createQueue<readonly RunningUnit[]>(leader, {
    backoffMs: [INTERVAL_MS, 4 * INTERVAL_MS],
    decide: (machine) => {
      const last = searches.get(machine);
      if (!last) return {};

      const againMs = last.nextMs - clock.now();
      return againMs > 0 ? { againMs } : { task: last.found };
    },
    perform: async (machine, last) => {
      const { link, units } = controllers.get(machine) ?? {};
      const names = state.machines.has(machine) ? [...state.placements.keys()].filter(isExclusive) : [];
      const found = link && units ? await findOwnRuns(link, units, names) : [];

      if (names.length > 0) searches.set(machine, { nextMs: clock.now() + INTERVAL_MS, found });
      else searches.delete(machine);

      // A machine may have joined without a change of any unit.
      look(state.placements.keys());

      if (!isDeepStrictEqual(found, last)) {
        watchers.touch([...last, ...found].map(({ name }) => name));
      }
    },
  });

  // Only these units are examined, because a start of many units would otherwise take quadratic time.
  const look = (units: Iterable<string>): void => {
    if (![...units].some(isExclusive)) return;

    const unwatched = [...state.machines.keys()].filter((machine) => !searches.has(machine));
    for (const machine of unwatched) searches.set(machine, { nextMs: clock.now() + INTERVAL_MS, found: [] });
    queue.look(unwatched);
  };

  return {
    look,
    end: queue.end,
    of: (unit) =>
      [...searches].flatMap(([id, { found }]) => {
        const [run, machine] = [found.find(({ name }) => name === unit), state.machines.get(id)];
        if (!run || !machine || !admitsGroup(view, unit, machine)) return [];

        return {
          unit,
          pid: run.pid,
          cgroup: run.cgroup,
          claim: run.file,
          secondRunOn: callByAddress(machine),
        };
      }),
  };
}
