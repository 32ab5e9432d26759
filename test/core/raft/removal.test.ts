import { test } from "uvu";
import * as assert from "uvu/assert";
import { createRandom, createVirtualClock } from "../../tools/sim/clock.ts";
import { crash, createProcess, found, type Process, start, type World } from "../../tools/sim/cluster.ts";
import { createSimulatedDisk } from "../../tools/sim/disk.ts";
import { createJudge } from "../../tools/sim/judge.ts";
import { createSimulatedNetwork } from "../../tools/sim/network.ts";

/** Two members that agree, of whom the first leads; their disks lose at a crash all that was not synced. */
async function two() {
  const random = createRandom(1);
  const clock = createVirtualClock();
  const network = createSimulatedNetwork(clock, random);
  const judge = createJudge({ isDeduplicating: true });
  const world: World = { clock, random, network, judge, mutant: undefined, trace: () => {} };

  const [first, second] = ["m1.0", "m2.0"].map((id) => ({
    ...createProcess(id, world),
    disk: createSimulatedDisk(() => 0, { isLying: false }),
  })) as [Process, Process];

  const both = [first, second];
  const ids = both.map(({ id }) => id);
  for (const one of both) void found(one, ids, world).then(() => start(one, world));

  const until = async (holds: () => boolean): Promise<void> => {
    for (let tries = 0; !holds(); tries++) {
      assert.ok(tries < 100_000, "it never came to that");
      await clock.advance(clock.now() + 0.1);
    }
  };

  const leads = ({ consensus }: Process) => consensus?.status().role === "leader";
  await until(() => both.some(leads));

  if (!leads(first)) {
    void second.consensus?.transferLeadership();
    await until(() => leads(first));
  }

  await clock.advance(clock.now() + 500);
  return { world, first, second, until, leads };
}

test("who was told that it is removed is not needed any more, even when the power of the last member is cut", async () => {
  const { world, first, second, until, leads } = await two();
  void first.consensus?.remove(second.id);
  await until(() => second.isRemoved);
  crash(first, world);
  await start(first, world);
  await world.clock.advance(world.clock.now() + 5_000);
  assert.ok(leads(first));
  assert.equal(world.judge.violations, []);
});

test("a leader that agrees on its own removal stays until the others know of it", async () => {
  const { world, first, second, until, leads } = await two();
  const { clock, network } = world;

  // The removal reaches the second member, and its answer is lost with the first one's leadership.
  network.cut(second.id, first.id);
  first.consensus?.remove(second.id).catch(() => {});
  await clock.advance(clock.now() + 200);
  crash(first, world);
  network.heal();
  await clock.advance(clock.now() + 1_000);
  await start(first, world);
  await until(() => leads(second));
  await until(() => !leads(second));
  network.cut(second.id, first.id);
  await clock.advance(clock.now() + 2_000);
  assert.not(leads(first));

  network.heal();
  await clock.advance(clock.now() + 5_000);
  assert.ok(leads(first));
  assert.ok(second.isRemoved);
  assert.equal(world.judge.violations, []);
});

test.run();
