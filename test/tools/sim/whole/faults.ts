import { sleep } from "../../../../src/util/clock.ts";
import {
  crashUnit,
  freeze,
  override,
  powerBlink,
  powerCut,
  restart,
  restartOrderly,
  revert,
  shutDown,
  sicken,
  stick,
  stickAndCut,
  stopPid1,
} from "./accidents.ts";
import { chooseAmong, type Weighed } from "./chance.ts";
import { delayThenCut, isolate, loseEachOther, sleepBusy, split } from "./cutting.ts";
import { pauseMember, startMember } from "./member.ts";
import { isLeading, type Stage } from "./stage.ts";
import type { Theme } from "./theme.ts";
import { createTwin, type Twin } from "./twin.ts";
import { checkedUnits } from "./units.ts";

/** Makes things go wrong, one after another, until `untilMs`. */
export async function runFaults(stage: Stage, theme: Theme, untilMs: number): Promise<void> {
  const { world } = stage;
  const { clock, random, network, net, cuts, trace, hooks } = world;
  const twin = createTwin(stage);
  clock.after(untilMs - clock.now() + 15_000, twin.end);

  const pick = chooseAmong(theme.faults(stage, twin, untilMs), random);
  const sleepChance = theme.sleepiness[Math.floor(random() * theme.sleepiness.length)]!;
  hooks.busy = (id) => {
    if (clock.now() < untilMs && random() < sleepChance) sleepBusy(id, stage);
  };

  if (world.isRestoring) {
    clock.after(random() * 15_000, () => twin.save());
    clock.after((1 + random()) * 15_000, () => twin.restore(untilMs));
  }

  const lossChance = [0, 0, 0.03, 0.1][Math.floor(random() * 4)]!;
  hooks.registered = (machine, member) => {
    const chance = twin.has(member) ? 0.4 : lossChance;
    if (clock.now() < untilMs && random() < chance) {
      clock.after(random() * 200, () => loseEachOther(machine, member, world));
    }
  };

  const startChance = [0, 0, 0.02, 0.2][Math.floor(random() * 4)]!;
  hooks.wrote = ({ systemd, life }, paths) => {
    const unit = /\/([^/]+\.(service|mount))(\.d\/|$)/.exec(paths[0] ?? "")?.[1];
    if (clock.now() < untilMs && unit !== undefined && random() < startChance) {
      life.clock.after(random() * 10, () => systemd.start(unit, () => {}));
    }
  };

  const heal = () => {
    trace("the network heals");
    cuts.heal();
    net.heal();
    if (clock.now() < untilMs) clock.after(1_000 + spanMs(random), heal);
  };

  heal();
  while (clock.now() < untilMs) {
    await sleep(clock, 100 + random() * 1_500);
    Object.assign(network.faults, {
      loss: random() < 0.7 ? 0 : random() * 0.2,
      duplication: random() < 0.5 ? 0 : random() * 0.15,
      lateness: random() * 0.03,
    });

    net.faults.lateness = random() < 0.5 ? 0 : random() * 0.1;
    pick()();
  }
}

const spanMs = (random: () => number) => (random() < 0.5 ? random() * 1_500 : random() * 12_000);

/** All of them, with how often each comes among the others. */
export function faultsOf(stage: Stage, twin: Twin, untilMs: number): readonly Weighed[] {
  const { members, machines, membership, world } = stage;
  const { random } = world;
  const one = <T>(list: readonly T[]): T | undefined => list[Math.floor(random() * list.length)];
  const machine = () => one(machines)!;
  const member = () => (random() < 0.6 && one(members.filter(isLeading))) || one(members)!;
  const span = () => spanMs(random);

  return [
    [2, () => isolate(machine(), members, world)],
    [1, () => isolate(member(), [...members, ...machines], world)],
    [1, () => isolate(member(), members, world)],
    [1, () => isolate(member(), machines, world)],
    [1, () => isolate(machine(), [member()], world)],
    [2, () => split([...members, ...machines], world)],
    [2, () => delayThenCut(machine(), members, world)],
    [2, () => powerCut(machine(), span(), world)],
    [1, () => powerBlink(machine(), span(), stage)],
    [1, () => shutDown(machine(), span(), world)],
    [1, () => restart(member(), span(), stage)],
    [1, () => restartOrderly(member(), span(), stage)],
    [0.3, () => members.forEach((each) => void restart(each, span(), stage))],
    [1, () => override(machine(), one(["lonely.service", "db-1.service", "store.service"])!, world)],
    [2, () => pauseMember(member(), span(), world)],
    [1, () => member().disk.slow(random() < 0.5 ? 0 : random() * 200)],
    [1, () => void membership.change()],
    [0.3, () => twin.restore(untilMs)],
    [0.5, () => twin.enrol(untilMs)],
    [1, () => freeze(machine(), span(), world)],
    [1, () => machine().killGuard(random() < 0.5 ? 0 : 1)],
    [1, () => stopPid1(machine(), span(), world)],
    [1, () => Object.assign(machine(), { slowness: random() < 0.5 ? 1 : 1 + random() * 10 })],
    [1, () => stick(machine(), span(), world)],
    [2, () => stickAndCut(machine(), stage)],
    [1, () => crashUnit(machine(), world)],
    [1, () => world.storage.trouble(span())],
    [3, () => sicken(checkedUnits, 4_000 + 2 * span(), world)],
  ];
}

/** Ends all faults: everything is switched on, reachable and quick. */
export async function endFaults({ members, machines, world }: Stage): Promise<void> {
  world.trace("the faults end");
  world.calm();
  world.sick.clear();
  world.hooks.called = () => undefined;
  Object.assign(world.network.faults, { loss: 0, duplication: 0, lateness: 0 });
  world.net.faults.lateness = 0;
  world.cuts.end();
  world.net.heal();

  for (const machine of machines) {
    machine.slowness = 1;
    machine.stuck.clear();
    machine.cannotStart.clear();
    machine.isInUse = false;
    machine.thaw();
    machine.boot?.pid1.thaw();
    if (machine.boot?.shutdown) machine.powerOff();
    machine.powerOn();
    revert(machine);
  }

  for (const member of members) {
    member.disk.slow(0);
    member.running?.life.thaw();
    await startMember(member, machines, world);
  }
}
