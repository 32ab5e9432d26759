import { powerCut, restart, shutDown } from "../accidents.ts";
import { isolate, split } from "../cutting.ts";
import { pauseMember } from "../member.ts";
import { MIRRORED } from "../mirrors.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { everything } from "./everything.ts";

export const ledger = {
  name: MIRRORED,
  text: "[Service]\nExecStart=/bin/ledger\nRestart=always\n[X-Flotilla]\nData=/srv/ledger\nDataStandby=sync 512M\n",
};

/** A synchronous volume under a writing client, with failing machines, links, disks and leaders. */
export const syncVolume: Theme = {
  ...everything,
  members: [1, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  faultsMs: 90_000,
  units: () => [ledger],
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { random, clock, mirrors } = world;
    const any = () => machines[Math.floor(random() * machines.length)]!;
    const leader = () => members.find(isLeading) ?? members[0]!;
    const sometimes = (run: () => unknown) => () => random() < 0.4 && run();

    const failDisk = () => {
      const { id } = any();
      world.trace(`the disk of ${id} fails`);
      mirrors.failing.add(id);
      clock.after(random() * 12_000, () => mirrors.failing.delete(id));
    };

    return [
      [3, sometimes(() => powerCut(any(), random() * 8_000, world))],
      [2, sometimes(() => isolate(any(), members, world))],
      [2, sometimes(() => isolate(any(), machines, world))],
      [2, sometimes(() => split([...members, ...machines], world))],
      [1, sometimes(() => shutDown(any(), 0, world))],
      [0.5, sometimes(() => machines.map((machine) => powerCut(machine, random() * 8_000, world)))],
      [2, sometimes(failDisk)],
      [2, sometimes(() => restart(leader(), random() * 1_000, stage))],
      [1, sometimes(() => pauseMember(leader(), random() * 4_000, world))],
    ];
  },
  deeds: ({ operators, machines, world: { random } }, untilMs) => {
    const any = () => machines[Math.floor(random() * machines.length)]!;
    return [
      [2, () => operators.move(MIRRORED, any().id, untilMs)],
      [0.5, () => operators.restart(MIRRORED, untilMs)],
      [0.5, () => operators.setDrained(any(), random() < 0.5, untilMs)],
      [0.5, () => operators.reboot([any()], false, untilMs)],
      [3, () => {}],
    ];
  },
};
