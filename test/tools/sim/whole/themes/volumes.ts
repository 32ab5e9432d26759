import { breakDown, powerCut } from "../accidents.ts";
import { isolate } from "../cutting.ts";
import { createLending } from "../lending.ts";
import type { Theme } from "../theme.ts";
import { vault } from "../units.ts";
import { everything } from "./everything.ts";

/** A volume whose machines are lost, one of them for good; now and then somebody outside has it. */
export const volumes: Theme = {
  ...everything,
  members: [1, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  units: () => vault,
  faults: ({ members, machines, world }) => {
    const { random } = world;
    const machine = () => machines[Math.floor(random() * machines.length)]!;
    const owner = () => machines.find(({ id }) => id === world.storage.owner("vault"));

    return [
      [1, () => breakDown(owner() ?? machine(), machines, world)],
      [2, () => world.storage.trouble(random() * 12_000)],
      [1, () => isolate(machine(), members, world)],
      [1, () => powerCut(machine(), random() * 12_000, world)],
    ];
  },
  deeds: (stage, untilMs) => {
    const { machines, operators, world } = stage;
    const lend = createLending(stage);
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;

    return [
      [2, () => lend(untilMs)],
      [3, () => operators.move("srv-vault.mount", machine().id, untilMs)],
    ];
  },
};
