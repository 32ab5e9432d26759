// A container that is paused with `podman pause` answers nothing, but its unit stays active and systemd sends no signal. This
// controller therefore asks each machine that has containers.

import type { Leader } from "../../../core/leader/leader.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { MachineLink } from "../../../core/machine/link.ts";
import { PAUSED_REASON } from "../../containers/options/compose.ts";
import { isContainer } from "../../containers/options.ts";
import type { CheckedHealth } from "../decisions/health.ts";

const INTERVAL_MS = 10_000;

/** The interval while a container is paused. */
const RECHECK_MS = 2_000;

export function watchPausedContainers(
  leader: Leader,
): LeaderComponent & { of(unit: string): CheckedHealth | undefined } {
  const { view, clock, controllers } = leader;
  const containers = new Set<string>();
  const dueMs = new Map<string, number>();

  /** The run of each unit that was found paused. */
  const paused = new Map<string, string>();

  const runOf = (name: string): string | undefined => {
    const { machine = "", generation } = view.state.placements.get(name) ?? {};
    const state = controllers.get(machine)?.units?.of(name).state;
    return state?.sub === "running" ? `${generation} ${state.sinceUs}` : undefined;
  };

  const runningOn = (machine: string): string[] =>
    [...containers].filter((name) => view.homeOf(name) === machine && runOf(name));

  const ask = async (machine: string, link: MachineLink): Promise<void> => {
    const runs = new Map(runningOn(machine).map((name) => [name, runOf(name) ?? ""]));
    const found = await link.findPausedContainers();
    const changed = [...runs].filter(([name, run]) => found.includes(name) !== (paused.get(name) === run));

    for (const [name, run] of changed) {
      if (found.includes(name)) paused.set(name, run);
      else paused.delete(name);
    }

    dueMs.set(machine, clock.now() + (found.some((name) => runs.has(name)) ? RECHECK_MS : INTERVAL_MS));
    if (changed.length > 0) leader.observed(changed.map(([name]) => name));
  };

  const queue = createQueue<MachineLink>(leader, {
    decide: (machine) => {
      const link = controllers.get(machine)?.link;
      if (!link || runningOn(machine).length === 0) return {};

      const againMs = (dueMs.get(machine) ?? 0) - clock.now();
      return againMs > 0 ? { againMs } : { task: link };
    },
    perform: ask,
  });

  return {
    look: (names) => {
      const machines = new Set<string>();
      for (const name of names) {
        const machine = view.homeOf(name);
        if (machine !== undefined && isContainer(view.catalog.get(name)?.text ?? "")) {
          containers.add(name);
          machines.add(machine);
        } else {
          containers.delete(name);
          paused.delete(name);
        }
      }

      queue.look(machines);
    },
    of: (name) =>
      paused.has(name) && paused.get(name) === runOf(name)
        ? { health: "unhealthy", reason: PAUSED_REASON }
        : undefined,
    end: queue.end,
  };
}
