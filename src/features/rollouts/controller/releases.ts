import type { Leader } from "../../../core/leader/leader.ts";
import type { Part } from "../../../core/leader/queue.ts";
import { type Artifacts, createArtifacts } from "../../artifacts/controller/artifacts.ts";
import { createUpstreams, type Upstreams } from "../../proxy/controller/upstreams.ts";
import { createRollouts, type Rollouts } from "./rollouts.ts";
import type { TrialContext } from "./trials.ts";

/** The parts that deliver an application, change it, and route clients to it. */
export interface Releases {
  readonly rollouts: Rollouts;
  readonly artifacts: Artifacts;
  readonly upstreams: Upstreams;
}

/** What a start or a stop can wait for besides other units. No unit has such a name. */
export const deliveries = ["its artifact", "its upstreams"] as const;

export function createReleases(context: TrialContext, leader: () => Leader): Releases {
  const { view, controllers: machines, healthChecks } = context;
  const wake = (awaited: string) => (): void => queueMicrotask(() => leader().startOrder.look([awaited]));
  const rollouts = createRollouts(context, leader);
  const isHeldBack = (unit: string, machine: string): boolean =>
    leader().startOrder.isHeldBack(unit, machine);
  const facts = { view, machines, healthChecks, isWithdrawn: rollouts.isWithdrawn, isHeldBack };
  return {
    rollouts,
    artifacts: createArtifacts(context, wake(deliveries[0])),
    upstreams: createUpstreams(context, facts, wake(deliveries[1]), (unit) =>
      leader().watchers.touch([unit]),
    ),
  };
}

export function awaitedDelivery(
  { artifacts, upstreams }: Releases,
  step: "start" | "stop",
  unit: string,
  machine: string,
): string | undefined {
  if (step === "stop") return upstreams.isDraining(unit, machine) ? deliveries[1] : undefined;
  return deliveries.find((_, index) => [artifacts, upstreams][index]?.isAwaited(unit, machine));
}

/** Passes the changes of machines on. */
export const followMachines = ({ artifacts, upstreams }: Releases): Part => ({
  look: (machines) => {
    const ids = [...machines];
    if (ids.length === 0) return;
    artifacts.lookAtMachines(ids);
    upstreams.lookAtMachines();
  },
  end: () => {},
});
