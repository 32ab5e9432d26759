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
  const checkedMs = new WeakMap<LostWrites, number>();
  return createQueue<LostWrites>(context, {
    decide: (unit) => {
      const all = view.state.newestData.get(unit)?.lostWrites ?? [];
      const reachable = all.filter(({ machine }) => controllers.get(machine)?.phase === "ready");
      const task = reachable.find((one) => clock.now() - (checkedMs.get(one) ?? -Infinity) >= INTERVAL_MS);
      return task ? { task } : all.length > 0 ? { againMs: INTERVAL_MS } : {};
    },
    perform: async (unit, lost) => {
      const { machine, directory, stay: placementNumber } = lost;
      checkedMs.set(lost, clock.now());
      if (await noteOlderData(context, unit, lost, "failed")) return;

      const path = await controllers.get(machine)?.link?.locateData(directory, placementNumber);
      if (path !== undefined && path !== lost.path) {
        resultOf(await propose({ kind: "lost-writes-located", unit, stay: placementNumber, path }));
      }
    },
  });
}
