import { endlessMs } from "../../../../../src/core/lease/bound.ts";
import { crashMember, startMember } from "../member.ts";
import { disk, lonely } from "../units.ts";
import { stopMembers, undisturbed, withDelay } from "./delays.ts";
import { database, scripted, type Tools } from "./script.ts";

const delayed = withDelay(database(), 2);
const endless = withDelay(database(), Infinity);

/** Makes the nth member run on the nth machine, and puts the units on the first. */
async function colocate({ members, machines, operators, leader, serving, settled, wait }: Tools) {
  for (const [index, { id }] of members.entries()) {
    await leader().consensus.addLearner(id, `${machines[index].id}:7000`);
  }

  for (const unit of [lonely(), delayed]) {
    await serving(unit);
    await operators.move(unit.name, machines[0].id, Infinity);
    await settled();
  }

  await wait(2_000);
}

async function crashLoop(tools: Tools) {
  for (let crashes = 0; crashes < 12; crashes++) {
    await stopMembers(tools, 4_000);
    await tools.wait(tools.world.random() * 400);
  }
}

/** lease.md, rules 26 and 27. */
export const endlessScripts = {
  /** Stopped daemons, a crash loop and an SSH lockout stop nothing. With a third member, units fail over again. */
  "small-cluster": scripted(
    [lonely(), disk, delayed],
    async (tools) => {
      const { members, machines, membership, operators, world, cutOff, wait, expect, hostOf } = tools;
      const [host] = machines;
      await colocate(tools);

      await undisturbed(tools, [lonely(), delayed], async () => {
        await operators.setMaintenance(3_000, Infinity);
        await wait(6_000);
        await stopMembers(tools, 120_000);
        await crashLoop(tools);
        await wait(5_000);
        await cutOff(host, 40_000);
        crashMember(members.at(-1), world);
        await wait(30_000);
        await startMember(members.at(-1), machines, world);
        await wait(10_000);
        while (members.length < 3) await membership.join(`n${members.length}`);
      });

      const healed = cutOff(host, 25_000);
      await expect("stuck: no failover with three members", () => (hostOf(delayed) ?? host) !== host, 22_000);
      await healed;
    },
    { members: [1, 2], machines: [2] },
  ),

  /** The machine is cut off just as the third member joins, and never learns that its hold has ended. */
  "unheard-growth": scripted(
    [lonely(), disk, delayed],
    async (tools) => {
      const { members, machines, membership, leader, cutOff } = tools;
      await colocate(tools);

      await undisturbed(tools, [lonely(), delayed], async () => {
        const { consensus } = leader();
        const grown = new Promise((resolve) =>
          consensus.onMembers(() => consensus.status().voters.length === 3 && resolve(undefined)),
        );

        const healed = grown.then(() => cutOff(machines[0], 30_000));
        while (members.length < 3) await membership.join(`n${members.length}`);
        await healed;
      });
    },
    { members: [1, 2], machines: [2] },
  ),

  /** A unit with an endless delay, its own or the default, waits for the operator. Its neighbour does not. */
  "endless-delay": scripted(
    [disk, endless, withDelay(lonely(), 0)],
    async (tools, seed) => {
      const { operators, serving, settled, expect, leader, hostOf, cutOff, wait, world } = tools;
      if (seed % 2 === 0) {
        await operators.setLease({ failoverDelayMs: endlessMs }, Infinity);
        await operators.submit(database(), "launched", Infinity);
        await wait(8_000);
      }

      const host = await serving(database());
      await serving(lonely());
      await operators.move(lonely().name, host.id, Infinity);
      await settled();

      await undisturbed(tools, [database()], async () => {
        const healed = cutOff(host, 40_000);
        const isLost = () => leader().view.state.machines.get(host.id)?.status === "lost";
        await expect(
          "stuck: the neighbour waits",
          () => (hostOf(lonely()) ?? host) !== host && isLost(),
          15_000,
        );

        await healed;
        await stopMembers(tools, 60_000);
        await crashLoop(tools);
      });

      host.powerOff();
      await wait(20_000);
      if (hostOf(database())) world.judge.object("false_reports: the unit failed over by itself");
      await operators.confirmDead(host, Infinity);
      await serving(database(), 10_000);
      host.powerOn();
    },
    { members: [1, 3], machines: [2] },
  ),
};
