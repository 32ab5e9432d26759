import { defaultLease } from "../../../../../src/core/lease/bound.ts";
import { isolate } from "../cutting.ts";
import type { Theme } from "../theme.ts";
import { address, shelves } from "../units.ts";
import { everything } from "./everything.ts";

/** Machines are cut off while they have what takes the fence long: many mounts, and an address that a command takes back. */
export const fences: Theme = {
  ...everything,
  faultsMs: 45_000,
  members: [1, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  lease: () => defaultLease,
  units: () => [address, ...shelves],
  faults: ({ members, machines, world }) => {
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;

    const jam = () => {
      const jammed = machine();
      for (const { name } of shelves) jammed.stuck.add(name);
      world.clock.after(5_000, () => jammed.stuck.clear());
    };

    return [
      [3, () => isolate(machine(), members, world)],
      [1, jam],
    ];
  },
  deeds: ({ operators, world }, untilMs) => [
    [1, () => operators.move(world.random() < 0.5 ? address.name : shelves[0]!.name, undefined, untilMs)],
  ],
};
