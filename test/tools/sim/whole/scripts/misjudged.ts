// Scenes in which an operator gives the commands for dead machines during a partition (lease.md, rules 9 and 28). Two writers
// are excused only on a machine that the operator has declared off while nobody could reach it.

import { whyWaiting } from "../../../../../src/features/datasets/decisions/placement.ts";
import type { SimulatedMachine } from "../../machine/machine.ts";
import { keeping } from "../copies.ts";
import { crashMember, cutPowerOfMember, type SimulatedMember, startMember } from "../member.ts";
import { createOutageOperator, type OutageOperator, type Side, WORKSTATION } from "../outage-operator.ts";
import { isLeading } from "../stage.ts";
import { disk, lonely, type UnitText, withLossLimit } from "../units.ts";
import { undisturbed, withDelay } from "./delays.ts";
import { database, scripted, type Tools } from "./script.ts";

const endless = withDelay(database(), Infinity);

const dataServiceIn = (units: readonly UnitText[]): UnitText =>
  units.find(({ name }) => name === keeping.unit)!;

const [strictUnits, lenientUnits] = [withLossLimit(30), withLossLimit(300)];

async function moveTo(tools: Tools, unit: UnitText, machine: SimulatedMachine): Promise<void> {
  await tools.serving(unit);
  await tools.operators.move(unit.name, machine.id, Infinity);
  await tools.settled();
}

/** The nth member runs on the nth machine. */
function sideOf({ members, machines }: Tools, own: readonly SimulatedMachine[]): Side {
  return { machines: own, members: members.filter((_, index) => own.includes(machines[index]!)) };
}

function separate({ world }: Tools, left: readonly { id: string }[], right: readonly { id: string }[]): void {
  for (const a of left) {
    for (const b of right) {
      world.cuts.cut(a.id, b.id);
      world.cuts.cut(b.id, a.id);
    }
  }
}

function stopForGood({ world }: Tools, members: readonly SimulatedMember[]): void {
  for (const member of members) {
    crashMember(member, world);
    member.isGone = true;
  }
}

/** Ends the excuse of these machines, once the cluster has had the time to reach them. */
async function expectOneWriter(tools: Tools, excused: readonly SimulatedMachine[]): Promise<void> {
  const { judge } = tools.world;
  const isAlone = (unit: UnitText) => judge.copies().filter((copy) => copy.unit === unit.name).length <= 1;
  await tools.expect("two_writers: a machine that answers again keeps its units", () =>
    [endless, disk, lonely()].every(isAlone),
  );

  for (const { id } of excused) {
    judge.excuse(id, false);
  }
}

/** Gives every command that treats the lost side as dead. Returns whether each was accepted. */
async function giveUp(operator: OutageOperator, lost: Side, needsRescue: boolean): Promise<boolean[]> {
  if (needsRescue) {
    return [await operator.rescue(lost.machines)];
  }

  const results: boolean[] = [];
  for (const machine of lost.machines) {
    results.push(await operator.confirmDead(machine));
  }

  return results;
}

/** The service runs on the side that the operator takes for dead. At first the workstation reaches that side, and later not. */
const partition = (memberCount: number, lostIndexes: readonly number[]) =>
  scripted(
    [disk, endless, lonely()],
    async (tools, seed) => {
      const { members, machines, world, wait, expect } = tools;
      for (const [index, { id }] of members.entries()) {
        await tools.leader().consensus.addLearner(id, `${machines[index]!.id}:7000`);
      }

      const lost = sideOf(
        tools,
        machines.filter((_, index) => lostIndexes.includes(index)),
      );

      const alive = sideOf(
        tools,
        machines.filter((machine) => !lost.machines.includes(machine)),
      );

      const home = lost.machines[seed % lost.machines.length]!;
      await moveTo(tools, endless, home);
      await moveTo(tools, lonely(), machines[seed % machines.length]!);
      await wait(3_000);

      const snapshot = tools.leader().replica.snapshot();
      const hasQuorum = alive.members.length > memberCount / 2;
      const needsRescue = !hasQuorum && alive.members.length > 0;
      const operator = createOutageOperator(tools, alive);

      await undisturbed(tools, [endless], async () => {
        separate(tools, [...alive.members, ...alive.machines], [...lost.members, ...lost.machines]);
        await wait(6_000 + world.random() * 20_000);

        if (alive.members.length === 0) {
          await operator.restore(snapshot);
        }

        const results = await giveUp(operator, lost, needsRescue);
        if (!needsRescue) {
          results.push(await operator.removeMachine(home));
        }

        if (hasQuorum && lost.members[0]) {
          results.push(await operator.removeMember(lost.members[0], home));
        }

        if (results.includes(true)) {
          await wait(20_000);
          world.judge.object("false_reports: a machine that answers was given up");
        }
      });

      separate(tools, [{ id: WORKSTATION }], lost.machines);

      // These two do not assert that the machine is off, so they excuse nothing.
      if (hasQuorum && seed % 2 === 0) {
        await operator.removeMachine(home);
        if (lost.members[0]) {
          await operator.removeMember(lost.members[0], home);
        }

        await wait(20_000);
      }

      await giveUp(operator, lost, needsRescue);
      await expect("stuck: the service does not start on the surviving side", () =>
        tools.hostsOf(endless).some((host) => alive.machines.includes(host)),
      );

      await wait(world.random() * 20_000);

      world.cuts.heal();

      // Outside a restore, the cluster does not look for a machine that was confirmed dead and removed.
      if (hasQuorum) {
        await tools.operators.enrol(home, Infinity);
      }

      await expectOneWriter(tools, lost.machines);

      if (!hasQuorum) {
        stopForGood(tools, lost.members);
      }
    },
    { members: [memberCount], machines: [3] },
  );

/** Saves a snapshot, then adds a worker and moves the service there, and stops all members. */
async function outgrowSnapshot(tools: Tools, worker: SimulatedMachine): Promise<string> {
  const { operators, leader } = tools;
  await tools.serving(endless);
  await operators.remove(worker, Infinity);
  await tools.expect("stuck: the worker is not removed", () => !leader().view.state.machines.has(worker.id));
  await tools.serving(endless);

  const snapshot = leader().replica.snapshot();

  await operators.enrol(worker, Infinity);
  await tools.wait(5_000);
  await moveTo(tools, endless, worker);
  stopForGood(tools, tools.members);
  await tools.wait(20_000);

  return snapshot;
}

export const misjudgedScripts = {
  "misjudged-worker": partition(1, [1]),
  "misjudged-only-member": partition(1, [0]),
  "misjudged-peer": partition(2, [0]),
  "misjudged-minority": partition(3, [0]),
  "misjudged-majority": partition(3, [0, 1]),

  /** The restore meets a machine that its snapshot does not know, and reaches it late. Nothing is excused. */
  "unknown-worker": scripted(
    [disk, endless],
    async (tools) => {
      const { machines } = tools;
      const snapshot = await outgrowSnapshot(tools, machines[2]!);
      separate(tools, machines.slice(0, 2), machines.slice(2));
      await createOutageOperator(tools, { members: [], machines }).restore(snapshot);
      await tools.wait(20_000);
      tools.world.cuts.heal();
      await tools.wait(20_000);
      await tools.serving(endless);
    },
    { members: [1, 2, 3] },
  ),

  /** The operator believes that the unlisted worker is off, and adds it after the restore. */
  "forgotten-worker": scripted(
    [disk, endless],
    async (tools) => {
      const { machines, operators, world } = tools;
      const worker = machines[2]!;
      const snapshot = await outgrowSnapshot(tools, worker);
      world.judge.excuse(worker.id, true);
      await createOutageOperator(tools, { members: [], machines: machines.slice(0, 2) }).restore(snapshot);

      await tools.expect(
        "stuck: the restored service does not start",
        () => tools.hostsOf(endless).length === 2,
      );

      await operators.enrol(worker, Infinity);
      await expectOneWriter(tools, [worker]);
    },
    { members: [1, 3] },
  ),

  /** The newest data are on a machine that is only cut off, and the operator tries to do without them. */
  "hasty-consent": scripted(
    strictUnits,
    async (tools) => {
      const dataService = dataServiceIn(strictUnits);
      const { members, machines, world, wait, leader } = tools;
      const home = await tools.serving(dataService);
      await tools.expect("stuck: no replica", () => leader().view.state.backups.get(dataService.name)?.at);

      const others = machines.filter((machine) => machine !== home);
      for (const { id } of others) {
        world.full.add(id);
      }

      await wait(40_000);

      separate(tools, members, [home]);
      await tools.expect("stuck: the service does not wait", () =>
        whyWaiting(leader().view, dataService.name),
      );

      world.full.clear();
      const operator = createOutageOperator(tools, { members: [...members], machines: others });
      await operator.acceptLoss(dataService.name, home);
      await operator.forgetData(dataService.name, home);
      await operator.removeMachine(home);
      await wait(20_000);

      world.cuts.heal();
      if ((await tools.serving(dataService)) !== home) {
        world.judge.object(`lost_acks: ${dataService.name} has left intact data behind`);
      }
    },
    { members: [1, 2, 3] },
  ),

  /** After an outage, the first leader fails when a follower has heard it, but before it has recorded the outage. */
  "brief-first-leader": scripted(
    lenientUnits,
    async (tools) => {
      const dataService = dataServiceIn(lenientUnits);
      const { members, machines, world, wait, leader } = tools;
      const home = await tools.serving(dataService);
      await tools.expect("stuck: no replica", () => leader().view.state.backups.get(dataService.name)?.at);

      for (const member of members) {
        cutPowerOfMember(member, world);
      }

      for (const machine of machines) {
        machine.powerOff();
      }

      await wait(90_000);

      // A leader asks for a confirmation before it proposes anything, so its second call is its first proposal.
      const calls = new Map<string, number>();
      let first: SimulatedMember | undefined;
      world.hooks.busy = (id) => {
        calls.set(id, (calls.get(id) ?? 0) + 1);
        if (!first && calls.get(id) === 2) {
          first = members.find((member) => member.id === id);
          separate(tools, [{ id }], [...members, ...machines]);
        }
      };

      for (const machine of machines.filter((one) => one !== home)) {
        machine.powerOn();
      }

      await Promise.all(members.map((member) => startMember(member, machines, world)));
      await tools.expect(
        "stuck: no second leader",
        () => first && members.some((one) => one !== first && isLeading(one)),
      );

      await wait(60_000);
      world.cuts.heal();
      home.powerOn();

      if ((await tools.serving(dataService)) !== home) {
        world.judge.object(`lost_acks: ${dataService.name} did not wait for ${home.id}`);
      }
    },
    { members: [3] },
  ),
};
