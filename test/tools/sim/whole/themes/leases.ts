import { leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { restartOrderly } from "../accidents.ts";
import { delayThenCut, isolate } from "../cutting.ts";
import { changeMind, haste, hurry } from "../losing.ts";
import type { Theme } from "../theme.ts";
import { lonely } from "../units.ts";
import { everything } from "./everything.ts";

/**
 * Long leases that are renewed rarely and end fast: whoever counts too little of one takes its machine's units too soon.
 * Machines are lost all the time, while leaders change and people are in a hurry.
 */
export const leases: Theme = {
  ...everything,
  faultsMs: 45_000,
  members: [1, 3],
  machines: [2, 3],
  isRestoring: () => false,
  isAtBounds: (seed) => seed % 2 === 0,
  hasDevices: () => false,
  sleepiness: [0, 0.05, 0.2],
  lease: (random) =>
    leaseParameters({
      ttlMs: 4_000 + Math.floor(random() * 6_000),
      ...{ renewalsPerTtl: 5, graceMs: 100, unmountAfterMs: 100, rebootAfterMs: 300 },
    }),
  units: () => [lonely()],
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { random } = world;
    const one = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;
    const machine = () => one(machines);

    return [
      [3, () => isolate(machine(), members, world)],
      [1, () => delayThenCut(machine(), members, world)],
      [1, () => restartOrderly(one(members), random() * 10_000, stage)],
    ];
  },
  deeds: (stage, untilMs) => {
    const { machines, operators, world } = stage;
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;
    return [
      [1, () => hurry(stage, machine(), untilMs)],
      [1, () => changeMind(stage, machine(), untilMs)],
      [1, () => haste(stage, machine(), untilMs)],
      [1, () => operators.move(lonely().name, undefined, untilMs)],
    ];
  },
};
