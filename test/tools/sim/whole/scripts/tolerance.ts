import { defaultLease, leaseParameters } from "../../../../../src/core/lease/bound.ts";
import { standardLease, TOLERATED_BLACKOUT_MS } from "../../../../../src/core/lease/tolerance.ts";
import { stopPid1 } from "../accidents.ts";
import { isLeading } from "../stage.ts";
import { lonely, reachable } from "../units.ts";
import { scripted, type Tools } from "./script.ts";

/** Two failed checks would move it, and they fit into a blackout. */
const service = {
  ...lonely(),
  text: lonely().text.replace(/(HealthInterval|HealthTimeout)=\w+/g, "$1=500ms"),
};

const exactClocks = { isAtBounds: () => false };
const standard = { ...exactClocks, members: [3], lease: () => standardLease };

/** Plays a fault, and objects if a unit is restarted or a machine is fenced. */
async function expectTolerated(
  { world, wait, machines }: Tools,
  what: string,
  fault: () => Promise<unknown>,
) {
  const { judge, trace, random } = world;
  await wait(8_000 + random() * 1_000);

  const copies = judge.copies();
  trace(`STEP ${what} at ${world.network.faults.roundTripMs} ms`);
  await fault();
  await wait(8_000);

  const isFenced = machines.some(({ boot }) => boot?.run.fenced.size !== 0);
  if (isFenced || !copies.every((copy) => judge.copies().includes(copy))) {
    judge.object(`needless_restart: after ${what} at ${world.network.faults.roundTripMs} ms`);
  }
}

/** Cuts these hosts off from all others, and from each other. */
async function blackOut(
  { members, machines, world }: Tools,
  hosts: readonly { id: string }[],
  until: Promise<unknown>,
) {
  for (const host of hosts) {
    for (const other of [...members, ...machines]) {
      world.cuts.cut(host.id, other.id);
      world.cuts.cut(other.id, host.id);
    }
  }

  await until;
  world.cuts.heal();
}

/** A machine counts the lease on its own clock, which may be fast. */
const wholeLease = (ttlMs: number) =>
  scripted(
    [service],
    async (tools) => {
      const home = await tools.serving(service);
      const { epoch } = tools.leader();

      for (const roundTripMs of [0, 30, 100]) {
        tools.world.network.faults.roundTripMs = roundTripMs;
        await expectTolerated(tools, "a blackout of the TTL minus 1.2 s", async () => {
          const endCs = home.boot!.nowCs() + (ttlMs - 1_200) / 10;

          const untilEnd = async () => {
            while (home.boot!.nowCs() < endCs) await tools.wait(10);
          };

          await blackOut(tools, [home], untilEnd());
        });
      }

      if (tools.leader().epoch !== epoch) tools.world.judge.object("a machine's blackout changes the leader");
    },
    { ...standard, lease: () => leaseParameters({ ttlMs }) },
  );

const suspicions = ({ leader }: Tools) =>
  leader().view.state.events.filter(({ kind }) => kind === "suspect").length;

/** A fault within the stated tolerance restarts nothing. */
export const toleranceScripts = {
  "whole-short-lease": wholeLease(defaultLease.ttlMs),
  "whole-long-lease": wholeLease(10_000),

  blackouts: scripted(
    [service],
    async (tools) => {
      const { members, world } = tools;
      const home = await tools.serving(service);
      const targets = {
        "a machine": () => [home],
        "the leader": () => [home, members.find(isLeading)!],
        all: () => members,
      };

      for (const [name, hosts] of Object.entries(targets)) {
        for (const roundTripMs of [world.random() * 100, 200]) {
          world.network.faults.roundTripMs = roundTripMs;
          await expectTolerated(tools, `a blackout of ${name}`, () =>
            blackOut(tools, hosts(), tools.wait(TOLERATED_BLACKOUT_MS)),
          );
        }
      }
    },
    standard,
  ),

  /** A firewall drops new connections, so only the silent one can renew. */
  "late-answer": scripted(
    [service],
    async (tools) => {
      const home = await tools.serving(service);
      home.dropsLogins = true;

      await expectTolerated(tools, "a blackout without new logins", () =>
        blackOut(tools, [home], tools.wait(4_000)),
      );
      home.dropsLogins = false;
    },
    standard,
  ),

  "longer-lease": scripted(
    [service],
    async (tools) => {
      const home = await tools.serving(service);
      const before = suspicions(tools);
      tools.world.network.faults.roundTripMs = 100;
      home.dropsLogins = true;

      await expectTolerated(tools, "a change of the lease", () =>
        tools.leader().propose({ kind: "set-lease", lease: standardLease }),
      );

      home.dropsLogins = false;
      await tools.expect("stuck: the guards keep the former settings", () =>
        [...home.boot!.files.values()].some((text) => text.includes(`GRACE=${standardLease.graceMs / 10} `)),
      );
      if (suspicions(tools) > before) tools.world.judge.object("a longer lease makes a machine suspect");
    },
    { ...exactClocks, members: [3] },
  ),

  /** Each new connection finds the lease held, which must not keep a machine without systemd in service. */
  "hung-systemd": scripted(
    [service],
    async ({ serving, cutOff, expect, hostsOf, world }) => {
      const home = await serving(service);
      stopPid1(home, 120_000, world);
      await cutOff(home, 4_000);
      await expect("stuck: no failover", () => hostsOf(service).some((host) => host !== home), 100_000);
    },
    { lease: () => standardLease },
  ),

  /** systemd is late with the removal of an address. The leader returns during the fence, and stays only the first time. */
  "slow-fence": scripted(
    [reachable],
    async (tools) => {
      const { serving, expect, wait, world } = tools;
      for (const stays of [true, false]) {
        const home = await serving(reachable);
        await wait(10_000);

        const { run } = home.boot!;
        stopPid1(home, stays ? 8_000 : 25_000, world);

        await blackOut(
          tools,
          [home],
          expect("stuck: no fence", () => !run.isValid),
        );

        await wait(3_000);
        await (stays ? wait(15_000) : blackOut(tools, [home], wait(15_000)));
        if (stays && world.judge.reboots > 0) world.judge.object("needless_reboot: the leader had returned");
      }
    },
    exactClocks,
  ),

  /** A fence has to kill a service. The first time, its stop commands follow; the second time, it outlives the kill. */
  "inert-slice": scripted(
    [lonely()],
    async (tools) => {
      const { serving, wait, world } = tools;

      for (const isBlocked of [false, true]) {
        const home = await serving(lonely());
        await wait(10_000);

        home.stuck.add(lonely().name);
        home.lateStopCommands = 20;
        home.isBlockedInKernel = isBlocked;
        await blackOut(tools, [home], wait(25_000));

        home.stuck.clear();
        home.lateStopCommands = 0;
        home.isBlockedInKernel = false;

        if (!isBlocked && world.judge.reboots > 0) {
          world.judge.object("needless_reboot: the slice was inert");
        }
      }
    },
    exactClocks,
  ),
};
