import { restart } from "../accidents.ts";
import { keeping } from "../copies.ts";
import { pauseMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { firstUnits, kept } from "../units.ts";
import { everything } from "./everything.ts";

const onDisk = ["srv-disk.mount", "store.service"];

/** A service whose data stay behind, and one whose mount somebody may use, are moved to and fro while leaders are lost. */
export const moves: Theme = {
  ...everything,
  faultsMs: 40_000,
  members: [3],
  machines: [2, 3],
  isRestoring: () => false,
  hasDevices: () => false,
  units: () => [...kept, ...firstUnits.filter(({ name }) => onDisk.includes(name))],
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { clock, random, trace } = world;
    const leader = () => members.find(isLeading) ?? members[0]!;

    const occupy = () => {
      if (machines.some(({ isInUse }) => isInUse)) return;

      const occupied = machines[Math.floor(random() * machines.length)]!;
      trace(`somebody uses the mounts of ${occupied.id}`);
      occupied.isInUse = true;
      clock.after(5_000 + random() * 20_000, () => Object.assign(occupied, { isInUse: false }));
    };

    return [
      [2, occupy],
      [1, () => restart(leader(), random() * 3_000, stage)],
      [1, () => pauseMember(leader(), random() * 3_000, world)],
    ];
  },
  deeds: ({ operators, machines, world }, untilMs) => {
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;
    return [
      [1, () => operators.move(keeping.unit, machine().id, untilMs)],
      [1, () => operators.move("store.service", machine().id, untilMs)],
    ];
  },
};
