import type { ControllerHooks } from "../../../core/leader/hooks.ts";
import type { Leader } from "../../../core/leader/leader.ts";
import { createUpstreams, type Upstreams } from "./upstreams.ts";

declare module "../../../core/leader/leader.ts" {
  interface Leader {
    readonly upstreams: Upstreams;
  }
}

const delivery = "its upstreams";

function create(leader: Leader): Upstreams {
  const { view, controllers: machines, healthChecks, rollouts, startOrder, watchers } = leader;
  return createUpstreams(
    leader,
    { view, machines, healthChecks, isWithdrawn: rollouts.isWithdrawn, isHeldBack: startOrder.isHeldBack },
    () => queueMicrotask(() => startOrder.look([delivery])),
    (unit) => watchers.touch([unit]),
  );
}

export const hooks: ControllerHooks = {
  controllers: [{ rank: 350, name: "upstreams", watches: ["units", "machines"], create }],
  awaitedDelivery: ({ upstreams }, step, unit, machine) =>
    (step === "start" ? upstreams.isAwaited : upstreams.isDraining)(unit, machine) ? delivery : undefined,
};
