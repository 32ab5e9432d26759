import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { type Artifacts, createArtifacts } from "./artifacts.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly artifacts: Artifacts;
  }
}

const delivery = "its artifact";

export const hooks: ControllerHooks = {
  controllers: [
    {
      rank: 340,
      name: "artifacts",
      watches: ["units", "machines"],
      create: (leader) =>
        createArtifacts(leader, () => queueMicrotask(() => leader.startOrder.look([delivery]))),
    },
  ],
  awaitedDelivery: ({ artifacts }, step, unit, machine) =>
    step === "start" && artifacts.isAwaited(unit, machine) ? delivery : undefined,
};
