// Reads the filter of every machine in the mesh at intervals, and keeps the verdict for the machine's view.

import type { ControllerHooks } from "../../core/leader/hooks.ts";
import type { Leader } from "../../core/leader/leader.ts";
import type { MachineController } from "../../core/leader/machines/controller.ts";
import { createQueue, type LeaderComponent } from "../../core/leader/queue.ts";
import { type FilterWatch, judgeReading } from "./decisions.ts";

declare module "../../core/leader/machines/controller.ts" {
  interface MachineController {
    /** Undefined without a mesh, and while the machine cannot be read. */
    meshFilter?: FilterWatch | undefined;
  }
}

/** A peer whose firewall drops a datagram still acknowledges it after 10 s. A blocked peer repeats its handshake every 5 s. */
const INTERVAL_MS = 15_000;

function watchFilters(leader: Leader): LeaderComponent {
  const { view, clock, controllers } = leader;
  const dueMs = new WeakMap<MachineController, number>();

  return createQueue<MachineController>(leader, {
    backoffMs: [INTERVAL_MS, 4 * INTERVAL_MS],
    decide: (id) => {
      const controller = controllers.get(id);
      if (!controller || !view.state.machines.get(id)?.mesh) return {};

      // The first reading waits too, because a new leader has more urgent work.
      if (!dueMs.has(controller)) dueMs.set(controller, clock.now() + INTERVAL_MS);

      const againMs = (dueMs.get(controller) ?? 0) - clock.now();
      return againMs > 0 ? { againMs } : { task: controller };
    },
    perform: async (_, controller) => {
      const last = controller.meshFilter;
      let next: FilterWatch | undefined;

      try {
        const reading = await controller.link?.readMeshFilter(last?.reading);
        next = reading && judgeReading(reading, last);
      } finally {
        controller.meshFilter = next;
        dueMs.delete(controller);
      }
    },
  });
}

export const hooks: ControllerHooks = {
  controllers: [{ label: "meshFilters", watches: ["machines"], create: watchFilters }],
};
