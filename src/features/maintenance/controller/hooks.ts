import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { createDrains, type Drains } from "./drains.ts";
import { createReboots, type Reboots } from "./reboots.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly drains: Drains;
    readonly reboots: Reboots;
  }
}

export const hooks: ControllerHooks = {
  controllers: [
    { rank: 60, name: "drains", create: createDrains },
    { rank: 320, name: "reboots", watches: ["machines"], create: createReboots },
  ],
};
