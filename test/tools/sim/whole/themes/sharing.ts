import { powerCut, restart } from "../accidents.ts";
import { isolate } from "../cutting.ts";
import { sharedPath } from "../sharing.ts";
import { isLeading } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { everything } from "./everything.ts";

const ledger = "ledger.service";

/** A service on a directory that machines share, but for one at a time: there the NAS is not mounted, at the end for good. */
export const sharing: Theme = {
  ...everything,
  faultsMs: 45_000,
  members: [1, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  units: () => [
    {
      name: "srv-ledger.mount",
      text: `[Mount]\nWhat=${sharedPath}\nWhere=/srv/ledger\nOptions=bind\n[X-Fleet]\nGlobal=true\n`,
    },
    {
      name: ledger,
      text: "[Unit]\nRequiresMountsFor=/srv/ledger\n[Service]\nExecStart=/bin/ledger\nRestart=always\n",
    },
  ],
  faults: ({ members, machines, world, ...stage }) => {
    const { random } = world;
    const machine = () => machines[Math.floor(random() * machines.length)]!;

    const loseNas = async (): Promise<void> => {
      const lost = machine();
      for (const { id } of machines) if (id !== lost.id) world.sharing.change(id, "nas");
      world.sharing.change(lost.id, random() < 0.5 ? "own" : "nothing");
    };

    return [
      [3, loseNas],
      [1, () => isolate(machine(), members, world)],
      [
        4,
        () => {
          // After the failover target was looked at, and before it takes over.
          world.clock.after(1_500 + random() * 4_000, () => void loseNas());
          return powerCut(machine(), random() * 8_000, world);
        },
      ],
      [
        1,
        () =>
          restart(members.find(isLeading) ?? members[0]!, random() * 3_000, {
            members,
            machines,
            world,
            ...stage,
          }),
      ],
    ];
  },
  deeds: ({ machines, operators, world }, untilMs) => [
    [1, () => operators.move(ledger, machines[Math.floor(world.random() * machines.length)]!.id, untilMs)],
  ],
};
