import type { SimulatedMachine } from "../../machine/machine.ts";
import { powerCut, restart, shutDown } from "../accidents.ts";
import { isolate, split } from "../cutting.ts";
import { pauseMember } from "../member.ts";
import { scripted } from "../scripts/script.ts";
import { isLeading, type Stage } from "../stage.ts";
import type { Theme } from "../theme.ts";
import { everything } from "./everything.ts";

const names = ["db@1.service", "db@2.service", "db@3.service"];

const textOf = (fencing: string, version: number) =>
  `[Service]\nExecStart=/bin/db ${version}\nRestart=always\n[X-Flotilla]\nPrimaryHook=/bin/hook\nPrimaryFencing=${fencing}\nData=/srv/db\n`;

const leadingOf = ({ members }: Stage) =>
  members.flatMap(({ running }) => running?.leadership?.leading() ?? [])[0];

/** A replica set under a writing client. Most faults hit the primary, often while a standby lags or the leader changes. */
export const replicaSet = (fencing: "lease" | "standbys"): Theme => ({
  ...everything,
  members: [1, 3, 3],
  machines: [3],
  isRestoring: () => false,
  hasDevices: () => false,
  faultsMs: 90_000,
  units: () => names.map((name) => ({ name, text: textOf(fencing, 0) })),
  faults: (stage) => {
    const { members, machines, world } = stage;
    const { random, clock, replication } = world;
    const any = () => machines[Math.floor(random() * machines.length)]!;
    const victim = () => (random() < 0.7 && machines.find(({ id }) => id === replication.primary())) || any();
    const leader = () => members.find(isLeading) ?? members[0]!;
    const sometimes = (run: () => unknown) => () => random() < 0.4 && run();

    const lag = () => {
      const { id } = any();
      replication.lagging.add(id);
      clock.after(random() * 12_000, () => replication.lagging.delete(id));
    };

    const crash = () => {
      const { boot } = victim();
      for (const name of names) boot?.systemd.kill(name);
    };

    const seats = () =>
      Object.values(leadingOf(stage)?.leader.view.state.replicaSets.get("db@.service")?.seats ?? {});

    // Two accidents may lose writes, so the previous one must have been repaired. The primary often fails soon afterwards.
    const accident = (happen: (machine: SimulatedMachine) => void) => () => {
      if (!replication.isIntact() || seats().filter(({ isJoining }) => !isJoining).length < 3) return;
      happen(any());
      if (random() < 0.5) clock.after(random() * 3_000, () => powerCut(victim(), random() * 12_000, world));
    };

    const replaceDisk = accident((machine) => {
      powerCut(machine, 0, world);
      replication.replaceDisk(machine.id, random() < 0.7);
    });

    const revertDisk = accident((machine) => {
      const { reached } = seats().find((seat) => seat.machine === machine.id) ?? {};
      powerCut(machine, 0, world);
      if (reached) replication.revertDisk(machine.id, reached);
    });

    const promoteByHand = accident(({ id }) => replication.promoteByHand(id, random() < 0.3));

    const stall = () => {
      const cause = (["load", "server", "hook"] as const)[Math.floor(random() * 3)]!;
      replication.stall(
        victim().id,
        cause,
        cause === "server" && random() < 0.5 ? Infinity : random() * 25_000,
      );
    };

    const cutFromStandbys = () => {
      const { id } = victim();
      replication.unreachable.add(id);

      clock.after(random() * 20_000, () => {
        if (random() < 0.5) replication.recycleLog(id);
        replication.unreachable.delete(id);
      });
    };

    return [
      [3, sometimes(() => powerCut(victim(), random() * 8_000, world))],
      [2, sometimes(() => isolate(victim(), members, world))],
      [1, sometimes(() => isolate(victim(), [...members, ...machines], world))],
      [1, sometimes(() => split([...members, ...machines], world))],
      [0.5, sometimes(() => shutDown(victim(), 0, world))],
      [0.3, sometimes(() => machines.map((machine) => powerCut(machine, random() * 8_000, world)))],
      [2, sometimes(crash)],
      [4, lag],
      [2, replaceDisk],
      [2, revertDisk],
      [2, promoteByHand],
      [1, sometimes(stall)],
      [1, sometimes(cutFromStandbys)],
      [1, sometimes(() => replication.recycleLog(victim().id))],
      [2, sometimes(() => restart(leader(), random() * 1_000, stage))],
      [1, sometimes(() => pauseMember(leader(), random() * 4_000, world))],
    ];
  },
  deeds: ({ operators, machines, world: { random } }, untilMs) => {
    const one = <T>(list: readonly T[]) => list[Math.floor(random() * list.length)]!;
    const replace = () => ({ name: one(names), text: textOf(fencing, Math.floor(random() * 3)) });
    return [
      [2, () => operators.switchover("db@.service", untilMs)],
      [0.5, () => operators.restart(one(names), untilMs)],
      [0.5, () => operators.submit(replace(), "launched", untilMs)],
      [0.5, () => operators.setDrained(one(machines), random() < 0.5, untilMs)],
      [3, () => {}],
    ];
  },
});

/** The new primary's machine must get the files of the primary unit while the lease of the former machine still runs. */
export const earlyFiles = scripted(
  replicaSet("standbys").units(3),
  async ({ machines, world, expect, leader }) => {
    const unit = "flotilla-primary@db.service";
    const seats = () => Object.values(leader().view.state.replicaSets.get("db@.service")?.seats ?? {});
    await expect(
      "stuck: the standbys do not catch up",
      () => seats().filter(({ isJoining }) => !isJoining).length === 3,
    );

    const former = machines.find(({ id }) => id === leader().view.homeOf(unit))!;
    former.powerOff();

    // A real promotion takes a while, and ends after the leader has chosen the heirs of all other units.
    const [{ hook }, untilMs] = [world.replication, world.clock.now() + 2_500];
    world.replication.hook = (at, call) =>
      call.verb === "promote" && world.clock.now() < untilMs ? undefined : hook(at, call);

    await expect(`${unit} is installed only after the lease has expired`, () => {
      const heir = leader().controllers.get(world.replication.primary() ?? "");
      return (
        world.replication.primary() !== former.id &&
        heir?.units?.has(unit) &&
        leader().view.homeOf(unit) === former.id
      );
    });
  },
);
