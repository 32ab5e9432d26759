import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Part } from "../../../core/leader/queue.ts";
import { decideFailure, decideRemedy } from "../decisions/recovery.ts";
import { createHealthChecks, type HealthChecks } from "./checks.ts";
import { createRecoveryController, type RecoveryController } from "./recovery.ts";
import { createRestarts } from "./restarts.ts";
import { createRoles, type Roles } from "./roles.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly healthChecks: HealthChecks;
    readonly restarts: Part;
    readonly roles: Roles;
    /** Acts on units that have failed. */
    readonly failures: RecoveryController;
    /** Acts on units that are unhealthy. */
    readonly remedies: RecoveryController;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    {
      rank: 100,
      name: "failures",
      watches: ["units"],
      create: (leader) => createRecoveryController(leader, leader.plannedMoves, decideFailure),
    },
    { rank: 120, name: "healthChecks", watches: ["units"], create: createHealthChecks },
    { rank: 130, name: "restarts", watches: ["units"], create: createRestarts },
    {
      rank: 140,
      name: "remedies",
      watches: ["units"],
      create: (leader) => createRecoveryController(leader, leader.plannedMoves, decideRemedy),
    },
    { rank: 230, name: "roles", watches: ["units"], create: createRoles },
  ],
};
