import { endlessMs } from "../../../../../src/core/lease/bound.ts";
import { powerCut, restart, restartOrderly } from "../accidents.ts";
import { delayThenCut, isolate, loseFor } from "../cutting.ts";
import { withDelay } from "../scripts/delays.ts";
import { database } from "../scripts/script.ts";
import { isLeading, type Stage } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { disk, lonely, reachable } from "../units.ts";
import { adoption } from "./adoption.ts";
import { everything } from "./everything.ts";

/** Units with different delays share machines that are lost, while operators change delays, and begin and end maintenances. */
export const delays: Theme = {
  ...everything,
  members: [1, 3, 3],
  machines: [2, 3],
  isRestoring: () => false,
  isAtBounds: (seed) => seed % 2 === 0,
  hasDevices: (seed) => seed % 5 === 0,
  units: () => [lonely(), disk, withDelay(database(), 4), withDelay(reachable, 9)],
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { random } = world;
    const one = <T>(list: readonly T[]): T => list[Math.floor(random() * list.length)]!;

    return [
      [2, () => isolate(one(machines), members, world)],
      [2, () => loseFor(one(machines), members, world, random() * 25_000)],
      [1, () => delayThenCut(one(machines), members, world)],
      [1, () => powerCut(one(machines), random() * 10_000, world)],
      [1, () => one(machines).killGuard(random() < 0.5 ? 0 : 1)],
      [1, () => restart(one(members), random() * 10_000, stage)],
      [1, () => restartOrderly(one(members), random() * 10_000, stage)],
    ];
  },
  deeds: ({ operators, world: { random } }, untilMs) => {
    const seconds = () => [0, 4, 9][Math.floor(random() * 3)]!;
    const unit = () => [lonely(), database(), reachable][Math.floor(random() * 3)]!;
    return [
      [
        2,
        () => operators.submit(random() < 0.3 ? unit() : withDelay(unit(), seconds()), "launched", untilMs),
      ],
      [1, () => operators.setLease({ failoverDelayMs: seconds() * 1_000 }, untilMs)],
      [1, () => operators.setMaintenance(1_000 + Math.floor(random() * 25_000), untilMs)],
      [2, () => operators.setMaintenance(0, untilMs)],
      [1, () => operators.move(unit().name, undefined, untilMs)],
    ];
  },
};

/** Declares that a member runs on one of the machines, which may grant one endless hold and revoke another. */
async function relocateMember({ members, machines, world: { random, trace } }: Stage) {
  const consensus = members.find(isLeading)?.running?.consensus;
  const { id } = machines[Math.floor(random() * machines.length)]!;
  void consensus?.addLearner(consensus.id, `${id}:7000`).catch((error) => trace(`not relocated: ${error}`));
}

/** Endless holds and delays come and go under the same faults. */
export const endless: Theme = {
  ...delays,
  members: [1, 2],
  units: () => [lonely(), disk, withDelay(database(), Infinity), withDelay(reachable, 9)],
  deeds: (stage, untilMs) => [
    ...delays.deeds(stage, untilMs),
    [4, () => relocateMember(stage)],
    [1, () => stage.operators.setLease({ failoverDelayMs: endlessMs }, untilMs)],
  ],
};

/** A restored cluster takes machines whose leases became endless after its snapshot. */
export const endlessAdoption: Theme = {
  ...adoption,
  members: [1],
  deeds: (stage, untilMs) => [
    ...adoption.deeds(stage, untilMs),
    [2, () => relocateMember(stage)],
    [1, () => stage.operators.setLease({ failoverDelayMs: endlessMs }, untilMs)],
  ],
};

/** A restored cluster takes machines that the old one has put into a long maintenance. */
export const heldAdoption: Theme = {
  ...adoption,
  deeds: (stage, untilMs) => [
    ...adoption.deeds(stage, untilMs),
    [1, () => stage.operators.setMaintenance(3_600_000, untilMs)],
  ],
};
