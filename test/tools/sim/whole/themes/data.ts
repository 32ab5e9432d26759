import { powerCut } from "../accidents.ts";
import { keeping } from "../copies.ts";
import { isolate } from "../cutting.ts";
import type { Theme } from "../theme.ts";
import { kept } from "../units.ts";
import { everything } from "./everything.ts";

/** A service whose data are on the disks of its machines, with a copy of each of its stays, and in snapshots. */
export const data: Theme = {
  ...everything,
  members: [1, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  units: () => kept,
  faults: ({ members, machines, world }) => {
    const { random } = world;
    const machine = () => machines[Math.floor(random() * machines.length)]!;

    world.hooks.began = (id) => {
      if (!world.isCalm() && random() < 0.2) isolate({ id }, members, world);
    };

    return [
      [1, () => isolate(machine(), members, world)],
      [2, () => powerCut(machine(), random() * 12_000, world)],
    ];
  },
  deeds: ({ machines, operators, world }, untilMs) => {
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;
    return [[3, () => operators.move(keeping.unit, machine().id, untilMs)]];
  },
};
