import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import { templateOfPrimaryUnit } from "../options/primary.ts";
import { createReplicaSets, type ReplicaSets } from "./replica-sets.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly replicaSets: ReplicaSets;
  }
}

export const hooks: ControllerHooks = {
  controllers: [{ rank: 70, name: "replicaSets", watches: ["units"], create: createReplicaSets }],
  restartsAfter: ({ replicaSets }, unit) => replicaSets.restartsAfter(unit),
  // A primary unit has no failover target until the election has ended, which can be seconds before its lease expires.
  electsFailoverTarget: (unit) => Boolean(templateOfPrimaryUnit(unit)),
};
