// A package starts its service at boot, and when it is installed or upgraded. This controller blocks the adopted units on
// every machine, including those that join later, and releases the units that have left the cluster.

import type { Controller, ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import { createQueue } from "../../core/leader/queue.ts";
import type { MachineLink } from "../../core/machine/link.ts";
import { isAdopted } from "./decisions.ts";

function blockAdoptedUnits(leader: Leader): Controller {
  const { view, controllers, log } = leader;
  const adopted = new Set([...view.state.units.keys()].filter((unit) => isAdopted(view, unit)));
  const sent = new WeakMap<MachineLink, string>();

  const queue = createQueue<{ link: MachineLink; names: string[] }>(leader, {
    decide: (machine) => {
      const { link, phase } = controllers.get(machine) ?? {};
      const names = [...adopted].sort();
      return link && phase === "ready" && sent.get(link) !== names.join() ? { task: { link, names } } : {};
    },
    perform: async (machine, { link, names }) => {
      for (const unit of await link.blockPackagedUnits("only", names)) {
        log("info", "stopped the package's own unit, because the cluster has adopted it", { machine, unit });
      }

      sent.set(link, names.join());
    },
  });

  return {
    look: (keys, subject) => {
      if (subject === "machines") return queue.look(keys);

      const changed = [...keys].filter((unit) => adopted.has(unit) !== isAdopted(view, unit));
      for (const unit of changed) if (!adopted.delete(unit)) adopted.add(unit);
      if (changed.length > 0) queue.look(view.state.machines.keys());
    },
    end: queue.end,
  };
}

export const hooks: ControllerHooks = {
  controllers: [{ label: "adoptedUnits", watches: ["units", "machines"], create: blockAdoptedUnits }],
};
