import type { LeaderContext } from "../../../core/leader/context.ts";
import { agreeOn, createQueue, type Part } from "../../../core/leader/queue.ts";
import { decideCopyPlace } from "../decisions/standby.ts";

/** Sees to it that a machine keeps copies of the data of each unit that has them there. It is told of units and of machines. */
export function createCopyPlaces(context: LeaderContext): Part {
  const { state, catalog } = context.view;
  const queue = createQueue(context, agreeOn(context, decideCopyPlace));
  return {
    look: (changed) => {
      const names = [...changed];
      // Any machine may have copies of any unit, or be the one that could.
      const isAny = names.some((name) => state.machines.has(name));
      queue.look(
        isAny ? state.newestData.keys() : names.map((name) => catalog.get(name)?.flotilla.backup?.of ?? name),
      );
    },
    end: queue.end,
  };
}
