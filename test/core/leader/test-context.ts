import "../../member-features.ts";
import type { Command } from "../../../src/core/cluster/command.ts";
import { type LeaderContext, silentMeter } from "../../../src/core/leader/context.ts";
import type { MachineController } from "../../../src/core/leader/machines/controller.ts";
import { createFirstRound } from "../../../src/core/leader/machines/first-round.ts";
import { createSetupQueue } from "../../../src/core/leader/machines/setup-queue.ts";
import type { ClusterMember } from "../../../src/core/raft/consensus.ts";
import { createView } from "../../../src/core/schedule/view.ts";
import { parseUnit } from "../../../src/core/unit/unit.ts";
import { silentLog } from "../../../src/util/log.ts";
import { createVirtualClock, type VirtualClock } from "../../tools/sim/clock.ts";
import type { TestCluster } from "../cluster/state.ts";

/** What the parts of a leader share, over a cluster without Raft: what is proposed is applied at once. */
export interface TestContext extends LeaderContext {
  readonly clock: VirtualClock;
  readonly proposed: Command[];
  readonly controllers: Map<string, MachineController>;
}

export function testContext(
  cluster: TestCluster,
  more: Partial<Omit<LeaderContext, "clock" | "controllers">> = {},
): TestContext {
  const virtual = createVirtualClock();
  const clock: VirtualClock = {
    ...virtual,
    advance: async (untilMs) => {
      await new Promise(setImmediate); // What was just begun may have to wait for something first.
      await virtual.advance(untilMs);
    },
  };

  const view = createView(cluster.state, parseUnit);
  const proposed: Command[] = [];
  const controllers = new Map<string, MachineController>();

  return {
    epoch: 2,
    clock,
    proposed,
    controllers,
    names: undefined,
    view,
    random: () => 0.5,
    log: silentLog,
    meter: silentMeter,
    propose: async (command) => {
      proposed.push(command);
      const before = [...cluster.state.units.keys(), ...cluster.state.placements.keys()];
      const answer = cluster.do(command);
      view.update(new Set([...before, ...cluster.state.units.keys(), ...cluster.state.placements.keys()]));

      return answer;
    },
    confirm: async () => {},
    setupQueue: createSetupQueue(clock, 0),
    firstRound: createFirstRound(clock, [], 0),
    connect: () => Promise.reject(new Error("not in this test")),
    reach: async () => new Map(),
    voters: () =>
      ["a", "b", "c"].map((id) => ({ id, address: `${id}:7400`, isVoter: true }) as ClusterMember),
    order: {
      startsAfter: () => undefined,
      queuesAfter: () => undefined,
      stopsAfter: () => undefined,
      waitDecision: () => undefined,
    },
    clockErrors: () => ({ machinePpm: 1500, memberPpm: 1500 }),
    observed: () => {},
    situation: () => ({
      view,
      machines: controllers,
      nowMs: clock.now(),
      wallMs: clock.wall(),
      electedMs: 0,
      suspectedSinceMs: () => undefined,
      holdGrantedMs: () => undefined,
      clockErrors: () => ({ machinePpm: 1500, memberPpm: 1500 }),
    }),
    ...more,
  };
}
