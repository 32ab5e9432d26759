import { RETURN_WAIT_MS } from "../../../../../src/core/cluster/returns.ts";
import { defaultLease } from "../../../../../src/core/lease/bound.ts";
import { standardLease } from "../../../../../src/core/lease/tolerance.ts";
import { whyWaiting } from "../../../../../src/features/datasets/decisions/placement.ts";
import type { SimulatedMachine } from "../../machine/machine.ts";
import { stopPid1 } from "../accidents.ts";
import { keeping } from "../copies.ts";
import { cutPowerOfMember, type SimulatedMember, startMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import { withLossLimit } from "../units.ts";
import { scripted, type Tools } from "./script.ts";

const units = withLossLimit(60);

const service = units.find(({ name }) => name === keeping.unit)!;

/** Waits until the service can fail over, and returns its machine. */
async function replicated({ serving, expect, leader, machines, wait }: Tools): Promise<SimulatedMachine> {
  await serving(service);
  const sinceMs = leader().clock.wall();
  await wait(5_000);

  // A backup from before an outage is too old, and the timer may take longer than that wait.
  if (machines.length > 1) {
    await expect(
      "stuck: no replica",
      () => (leader().view.state.backups.get(service.name)?.at ?? 0) > sinceMs,
    );
  }

  return serving(service);
}

function stop({ world }: Tools, members: readonly SimulatedMember[]): void {
  for (const member of members) cutPowerOfMember(member, world);
}

async function start({ machines, world }: Tools, members: readonly SimulatedMember[]): Promise<void> {
  await Promise.all(members.map((member) => startMember(member, machines, world)));
}

async function changeLeader(tools: Tools): Promise<void> {
  const leader = await tools.expect("stuck: nobody leads", () => tools.members.find(isLeading));
  stop(tools, [leader]);
  await tools.wait(1_000);
  await start(tools, [leader]);
}

/** Cuts the power of everything for 90 s, and leaves `late` off. */
async function blackOut(tools: Tools, late: SimulatedMachine, members = tools.members): Promise<void> {
  stop(tools, members);
  for (const machine of tools.machines) machine.powerOff();
  await tools.wait(90_000);
  for (const machine of tools.machines) if (machine !== late) machine.powerOn();
  await start(tools, members);
}

async function expectAtHome({ serving, world }: Tools, home: SimulatedMachine): Promise<void> {
  if ((await serving(service)) !== home) {
    world.judge.object(`lost_acks: ${service.name} did not wait for ${home.id}`);
  }
}

/** The machine answers on its SSH port, but no leader can set it up. */
async function hang(tools: Tools, machine: SimulatedMachine, forMs: number): Promise<void> {
  stopPid1(machine, forMs, tools.world);
  await tools.cutOff(machine, 4_000);

  await tools.expect(
    "stuck: the service is not released",
    () => !isPlaced(tools) || isElsewhere(tools, machine),
  );
}

const isPlaced = ({ leader }: Tools): boolean => leader().view.state.placements.has(service.name);

const isElsewhere = (tools: Tools, { id }: SimulatedMachine): boolean =>
  isPlaced(tools) && tools.leader().view.homeOf(service.name) !== id;

/** The machine with the newest data is late: after an outage of the whole cluster, or because it is overloaded. */
export const returnScripts = {
  /** The machine recovers the first time, and stays unusable the second time. */
  "responding-machine": scripted(
    units,
    async (tools) => {
      const home = await replicated(tools);
      await hang(tools, home, 120_000);
      await tools.wait(10_000);
      await changeLeader(tools);
      await tools.wait(20_000);

      if (isPlaced(tools)) {
        tools.world.judge.object(`lost_acks: ${service.name} did not wait for ${home.id}`);
      }

      if (!/150 s.*accept-loss/.test(whyWaiting(tools.leader().view, service.name) ?? "")) {
        tools.world.judge.object("false_reports: the wait is not explained");
      }

      await tools.wait(100_000);
      await expectAtHome(tools, home);

      await replicated(tools);
      await hang(tools, home, 300_000);

      // A time daemon may slow the leader's clock by a tenth.
      await tools.expect(
        "stuck: the wait does not end",
        () => isElsewhere(tools, home),
        RETURN_WAIT_MS / 0.9 + 5_000,
      );
    },
    { members: [1, 3] },
  ),

  /** Neither kind of patience delays the failover from a machine without power, even if the leader fails with it. */
  "prompt-failover": scripted(
    units,
    async (tools) => {
      const { members, world, expect, leader } = tools;
      for (const losesLeader of [false, true]) {
        const home = await replicated(tools);
        const cutMs = world.clock.now();
        home.powerOff();
        stop(tools, losesLeader ? members.filter(isLeading) : []);

        await expect(
          "stuck: the bound does not pass",
          () => members.some(isLeading) && leader().takeoverInMs(home.id) === 0,
        );
        await expect("slow: the failover is later than the bound", () => isElsewhere(tools, home), 500);

        world.trace(`STEP failover after ${Math.round(world.clock.now() - cutMs)} ms`);

        home.powerOn();
        await start(tools, members);
        await tools.wait(20_000);
      }
    },
    { members: [3], lease: (random) => (random() < 0.5 ? defaultLease : standardLease) },
  ),

  /** The members work, but reach no machine for longer than the wait lasts. */
  lockout: scripted(
    units,
    async (tools, seed) => {
      const home = await replicated(tools);
      await Promise.all(tools.machines.map((machine) => tools.cutOff(machine, RETURN_WAIT_MS + 20_000)));

      const healed = tools.cutOff(home, 40_000);
      await tools.wait(15_000);
      if (seed % 2 === 0) await changeLeader(tools);
      await healed;
      await expectAtHome(tools, home);
    },
    { members: [1, 3], machines: [3, 2, 1] },
  ),

  /** The first leader may fail before it has missed the late machine. */
  "staggered-return": scripted(
    units,
    async (tools, seed) => {
      const home = await replicated(tools);
      await blackOut(tools, home);
      await tools.wait(seed % 2 === 0 ? 2_000 : 20_000);
      await changeLeader(tools);
      await tools.wait(100_000);
      home.powerOn();
      await expectAtHome(tools, home);

      if (tools.machines.length === 1) return;

      // The next failure is that of a single machine, for which nothing waits.
      (await replicated(tools)).powerOff();
      await tools.serving(service, 30_000);
    },
    { members: [1, 2, 3], machines: [3, 2, 1], hasDevices: (seed) => seed % 3 === 0 },
  ),

  /** The machine stays off. The outage is longer than the loss limit, but the service could not write during it. */
  "no-return": scripted(
    units,
    async (tools) => {
      await blackOut(tools, await replicated(tools));
      await tools.wait(30_000);

      if (!/150 s.*accept-loss/.test(whyWaiting(tools.leader().view, service.name) ?? "")) {
        tools.world.judge.object("false_reports: the wait is not explained");
      }

      await changeLeader(tools);
      await tools.serving(service, RETURN_WAIT_MS + 60_000);
    },
    { members: [1, 3], machines: [2, 3] },
  ),

  /** One member is down long before the others, while the service writes and cannot replicate. That time counts. */
  "early-absence": scripted(
    units,
    async (tools) => {
      const { members, machines, world, wait } = tools;
      const home = await replicated(tools);
      for (const machine of machines) if (machine !== home) world.full.add(machine.id);

      // From then on the log does not grow, so the absent member can still be elected.
      await wait(70_000);
      stop(tools, members.filter((member) => !isLeading(member)).slice(0, 1));
      await wait(60_000);

      const cutAt = tools.leader().clock.wall();
      await blackOut(tools, home);
      await wait(30_000);

      if (tools.leader().view.state.newestData.get(service.name)!.departure!.at < cutAt) {
        world.judge.object("lost_acks: the period of lost writes ends before the last write");
      }

      world.full.clear();
      home.powerOn();
    },
    { members: [3], machines: [2] },
  ),
};
