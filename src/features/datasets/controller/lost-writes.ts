import type { LeaderContext } from "../../../core/leader/context.ts";
import { resultOf } from "../../../core/leader/propose.ts";
import { createQueue, type LeaderComponent } from "../../../core/leader/queue.ts";
import type { LostWrites } from "../state/dataset.ts";
import { noteOlderData } from "./older-data.ts";

/** A restore renames the directory, and an administrator may delete it. Neither tells the leader. */
const INTERVAL_MS = 30_000;

/** Keeps track of the directories that hold lost writes, until they are deleted. */
export function followLostWrites(context: LeaderContext): LeaderComponent {
  const { view, clock, controllers, propose } = context;
  const checks = new WeakMap<LostWrites, { readonly ms: number; readonly start: number | undefined }>();

  /** The generation in which the service runs on that machine. A restore may have preceded each start. */
  const startOn = (machine: string, unit: string): number | undefined => {
    const { active, started } = controllers.get(machine)?.units?.of(unit) ?? {};
    return active === "active" ? started : undefined;
  };

  const isDue = (unit: string, lost: LostWrites): boolean => {
    const last = checks.get(lost);
    const start = startOn(lost.machine, unit);
    return !last || clock.now() - last.ms >= INTERVAL_MS || (start !== undefined && start !== last.start);
  };

  return createQueue<LostWrites>(context, {
    decide: (unit) => {
      const all = view.state.newestData.get(unit)?.lostWrites ?? [];
      const reachable = all.filter(({ machine }) => controllers.get(machine)?.phase === "ready");
      const task = reachable.find((one) => isDue(unit, one));
      return task ? { task } : all.length > 0 ? { againMs: INTERVAL_MS } : {};
    },
    perform: async (unit, lost) => {
      const { machine, directory, stay: placementNumber } = lost;
      checks.set(lost, { ms: clock.now(), start: startOn(machine, unit) });
      if (await noteOlderData(context, unit, lost, "failed")) return;

      const path = await controllers.get(machine)?.link?.locateData(directory, placementNumber);
      if (path !== undefined && path !== lost.path) {
        resultOf(await propose({ kind: "lost-writes-located", unit, stay: placementNumber, path }));
      }
    },
  });
}
