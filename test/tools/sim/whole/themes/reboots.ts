import { powerCut, restart } from "../accidents.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { firstUnits } from "../units.ts";
import { everything } from "./everything.ts";

const quiet = ["reachable.service", "srv-disk.mount", "store.service"];

/** Machines are rebooted one after the other while leaders are lost, and now and then a machine that has no turn. */
export const reboots: Theme = {
  ...everything,
  members: [3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  sleepiness: [0],
  units: () => firstUnits.filter(({ name }) => quiet.includes(name)),
  faultsMs: 120_000,
  faults: (stage) => {
    const { members, machines, world } = stage;
    const leader = () => members.find(isLeading) ?? members[0]!;
    const machine = () => machines[Math.floor(world.random() * machines.length)]!;

    /** Nobody reboots a cluster that is not well. */
    const rarely = (run: () => void) => () => world.random() < 0.05 && run();
    return [
      [2, rarely(() => restart(leader(), world.random() * 1_000, stage))],
      [1, rarely(() => powerCut(machine(), world.random() * 3_000, world))],
    ];
  },
  deeds: ({ operators, machines, world }, untilMs) => [
    [3, () => operators.reboot(machines, world.random() < 0.5, untilMs)],
    [0.3, () => operators.cancelReboots(untilMs)],
  ],
};
