import { leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { standardLease } from "../../../../../src/core/lease/tolerance.ts";
import { restart, stopPid1 } from "../accidents.ts";
import { pauseMember } from "../member.ts";
import { isLeading } from "../stage.ts";
import { scripted } from "./script.ts";

const service = { name: "one.service", text: "[Service]\nExecStart=/bin/one\n[X-Flotilla]\nExclusive=yes\n" };

export const slownessScripts = {
  /** Nothing is lost, but requests, answers or systemd are later than their deadlines. */
  "late-answers": scripted([service], async ({ members, machines, world, wait, serving, hostOf, leader }) => {
    const { net, random, judge, trace } = world;

    const census = () =>
      [members[0]!.running, ...machines.map(({ boot }) => boot)].map((end) => end?.connections.size).join();

    for (const late of ["requests", "answers", "systemd"]) {
      const home = await serving(service);
      await wait(5_000);

      const [before, lateMs] = [census(), 1_000 + random() * 30_000];
      trace(`STEP late ${late}: ${Math.round(lateMs)} ms`);

      if (late === "systemd") {
        stopPid1(home, 40_000, world);
        leader().controllers.get(home.id)!.renew("its setup has to wait for systemd");
      } else {
        net.stall(late === "requests" ? home.id : members[0]!.id, lateMs);
      }

      await wait(40_000);
      net.heal();
      await wait(60_000);

      const areReady = [...leader().controllers.values()].every(({ phase }) => phase === "ready");
      if (!areReady || !hostOf(service)) judge.object(`stuck: not healthy a minute after late ${late}`);
      if (census() !== before) judge.object(`leak: ${census()} connections instead of ${before}`);
    }
  }),

  /** With a long lease, a slow leader stays in office, and a slow machine is not suspected by the next one. */
  "slow-handover": scripted(
    [service],
    async ({ members, world, wait, serving, leader }) => {
      const { judge } = world;
      const home = await serving(service);
      await wait(10_000);

      const [{ epoch }, copies] = [leader(), judge.copies()];
      pauseMember(members.find(isLeading)!, 1_400, world);
      await wait(10_000);
      if (leader().epoch !== epoch) judge.object("slow: a short stall deposes the leader");
      stopPid1(home, 45_000, world);
      await leader().handOver();
      await wait(60_000);
      if (leader().epoch > epoch + 1) judge.object("slow: one handover causes another");

      if (!copies.every((copy) => judge.copies().includes(copy))) {
        judge.object("slow: a handover restarts a unit");
      }
    },
    { members: [3], lease: () => leaseParameters({ ttlMs: 30_000 }) },
  ),

  /** All members stall for longer than the lease bound, as they do when memory runs out. The machines are healthy. */
  "stalled-members": scripted(
    [service],
    async (tools) => {
      const { members, world, wait, serving, expect, leader, cutOff } = tools;
      const home = await serving(service);
      const moments = {
        "at rest": async () => {},
        "during a suspicion": () => cutOff(home, 8_000),
        "after an election": async () => {
          const { epoch } = leader();
          restart(members.find(isLeading)!, 0, tools);
          await expect("stuck: no leader", () => members.some(isLeading) && leader().epoch > epoch);
        },
      };

      for (const [moment, reach] of Object.entries(moments)) {
        await wait(10_000);
        await reach();

        const stallMs = 20_000 + world.random() * 20_000;
        for (const member of members) {
          pauseMember(member, stallMs, world);
        }

        await wait(stallMs + 20_000);

        const isAnyLost = leader().view.state.events.some(({ kind }) => kind === "lost");
        if (isAnyLost || (await serving(service)) !== home) {
          world.judge.object(`needless_failover: after a stall ${moment}`);
        }
      }
    },
    { members: [1, 3], lease: () => standardLease },
  ),

  "late-renewal": scripted(
    [service],
    async ({ world, wait, serving, leader, cutOff }) => {
      const home = await serving(service);
      await wait(10_000);

      const isReported = () => leader().controllers.get(home.id)!.lease.lateRenewal() !== undefined;
      if (isReported()) world.judge.object("false_reports: a punctual renewal is called late");
      await cutOff(home, 21_000);
      await wait(20_000);
      if (!isReported()) world.judge.object("false_reports: a late renewal is not reported");

      if (home.boot?.run.fenced.size !== 0) {
        world.judge.object("slow: the machine is fenced within its lease");
      }
    },
    { lease: () => leaseParameters({ ttlMs: 30_000 }) },
  ),
};
