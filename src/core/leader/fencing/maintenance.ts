import type { LeaderContext } from "../context.ts";
import { decideHold, decideMaintenanceEnd } from "../decisions/maintenance.ts";
import { agreeOn, createQueue, type Part } from "../queue.ts";

/** Grants each machine its hold during a maintenance, and ends the maintenance on time. */
export function followMaintenance(context: LeaderContext): Part {
  const grant = agreeOn(context, (now, id) => decideHold(now, id, context.controllers.get(id)?.link));
  const holds = createQueue(context, grant);
  const expiry = createQueue(context, agreeOn(context, decideMaintenanceEnd));
  return {
    look: (machines) => {
      holds.look(machines);
      expiry.look(["maintenance"]);
    },
    end: () => {
      holds.end();
      expiry.end();
    },
  };
}
