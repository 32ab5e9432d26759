import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { createRecoveryController, type RecoveryController } from "../../health/controller.ts";
import { decideDataReturn } from "../../health/decisions/recovery.ts";
import { followBackups } from "./backups.ts";
import { createCopyPlaces, createDatasets } from "./datasets.ts";
import { secureData } from "./move-data.ts";
import { createDataWatch } from "./newest-data.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    /** Moves units back to the machine that has their newest data. */
    readonly dataReturn: RecoveryController;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { rank: 200, watches: ["units"], create: followBackups },
    { rank: 220, watches: ["units", "machines"], create: createCopyPlaces },
    { rank: 250, watches: ["units"], create: createDataWatch },
    {
      rank: 270,
      name: "dataReturn",
      watches: ["units"],
      create: (leader) => createRecoveryController(leader, leader.plannedMoves, decideDataReturn),
    },
    { rank: 310, watches: ["units", "machines"], create: createDatasets },
  ],
  prepareMove: secureData,
};
