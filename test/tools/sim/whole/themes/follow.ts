import { sleep } from "../../../../../src/util/clock.ts";
import { powerCut, restart } from "../accidents.ts";
import { keeping } from "../copies.ts";
import { isolate } from "../cutting.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { followed, measured } from "../units.ts";
import { data } from "./data.ts";

/** That service with its snapshots on the disk of another machine. That one has to go again and again, and then its own is lost. */
export const follow: Theme = {
  ...data,
  units: () => followed,
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { random } = world;
    const machine = () => machines[Math.floor(random() * machines.length)]!;

    const home = () => {
      const running = world.judge.copies().find(({ unit }) => unit === keeping.unit);
      return machines.find(({ id }) => id === running?.machine) ?? machine();
    };

    const rarely = (run: () => void) => () => random() < 0.2 && run();
    return [
      [2, rarely(() => powerCut(home(), random() * 12_000, world))],
      [1, rarely(() => powerCut(machine(), random() * 12_000, world))],
      [1, rarely(() => isolate(machine(), members, world))],
      [1, rarely(() => restart(members.find(isLeading) ?? members[0]!, random() * 3_000, stage))],
    ];
  },
  deeds: ({ members, machines, operators, world }, untilMs) => {
    const { clock, random } = world;
    const machine = () => machines[Math.floor(random() * machines.length)]!;

    const drainKeeper = async () => {
      const { newestData } = members.find(isLeading)?.running?.replica.state ?? {};
      const keeper = machines.find(({ id }) => id === newestData?.get(keeping.unit)?.copy?.machine);
      if (!keeper) return;

      await operators.setDrained(keeper, true, untilMs);
      await sleep(clock, random() * 3_000);
      await operators.setDrained(keeper, false, untilMs);
    };

    return [
      [1, () => operators.move(keeping.unit, machine().id, untilMs)],
      [3, () => void drainKeeper()],
    ];
  },
};

/** The same with a small dataset, which leaves a standby as soon as that is away. */
export const handovers: Theme = { ...follow, units: () => measured };
