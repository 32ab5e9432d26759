import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { createRollouts, type Rollouts } from "./rollouts.ts";
import { createVerifier } from "./trials.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly rollouts: Rollouts;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { rank: 300, name: "rollouts", watches: ["units"], create: createRollouts },
    { rank: 360, watches: ["units"], create: createVerifier },
  ],
};
