import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Consensus } from "../../../src/core/raft/consensus.ts";
import { foundMember } from "../../../src/core/raft/log-file.ts";
import { openMember } from "../../../src/core/raft/member.ts";
import type { FlotillaError } from "../../../src/util/error.ts";
import { silentLog } from "../../../src/util/log.ts";
import { createLife, createRandom, createVirtualClock, type Life } from "../../tools/sim/clock.ts";
import { createSimulatedDisk, type SimulatedDisk } from "../../tools/sim/disk.ts";
import { createSimulatedNetwork } from "../../tools/sim/network.ts";

interface Member {
  readonly id: string;
  disk: SimulatedDisk;
  life: Life;
  items: string[];
  consensus?: Consensus | undefined;
  stopCode?: string | undefined;
}

/** Three machines, of which the first `founders` are running members. The first one leads. */
async function createCluster(founders: number, seed = 1) {
  const random = createRandom(seed);
  const clock = createVirtualClock();
  const network = createSimulatedNetwork(clock, random);
  const newDisk = (): SimulatedDisk => createSimulatedDisk(random, { isLying: false });

  const members = ["a.0", "b.0", "c.0"].map(
    (id): Member => ({ id, disk: newDisk(), life: createLife(clock), items: [] }),
  );

  const wait = async (ms: number): Promise<void> => {
    await new Promise(setImmediate);
    await clock.advance(clock.now() + ms);
  };

  const complete = async <T>(work: Promise<T>): Promise<T> => (await Promise.all([work, wait(400)]))[0];

  const leader = (): Consensus => {
    const found = members.find(({ consensus }) => consensus?.status().role === "leader")?.consensus;
    assert.ok(found, "a member leads");
    return found;
  };

  const stop = (member: Member, error?: FlotillaError): void => {
    member.life.end();
    member.consensus = undefined;
    member.stopCode = error?.code;
  };

  const open = async (member: Member): Promise<void> => {
    const life = createLife(clock);
    Object.assign(member, { life, items: [], stopCode: undefined });

    member.consensus = await openMember({
      id: member.id,
      disk: member.disk.mount(life),
      transport: network.attach(member.id, life),
      stateMachine: {
        apply: ({ data }) => member.items.push(data),
        snapshot: () => JSON.stringify(member.items),
        restore: (text) => {
          member.items = JSON.parse(text);
        },
      },
      clock: life.clock,
      random,
      log: silentLog,
      onFatal: (error) => stop(member, error),
      onRemoved: () => stop(member),
    });
  };

  const start = async (...started: Member[]): Promise<void> => {
    // No message outlasts a boot.
    await wait(20);

    for (const member of started) {
      open(member).catch((error) => stop(member, error));
    }

    await wait(10_000);
  };

  const elect = ({ id }: Member): Promise<void> => complete(leader().transferLeadership(id));

  const write = async (item: string, count = 1): Promise<void> => {
    await complete(Promise.all(Array.from({ length: count }, () => leader().propose(item))));
  };

  /** Returns the function that stops the member and restores its disk. */
  const backUp = async (member: Member): Promise<() => void> => {
    const disk = newDisk();
    const log = (await member.disk.mount(member.life).read("log")) as Buffer;
    await complete(disk.mount(member.life).replace("log", log));

    return () => {
      stop(member);
      member.disk = disk;
    };
  };

  const first = members.slice(0, founders);
  const founding = { members: first.map(({ id }) => ({ id, address: id })), state: "[]" };
  await complete(Promise.all(first.map(({ disk, life }) => foundMember(disk.mount(life), founding))));
  await start(...first);

  const [a, b, c] = members as [Member, Member, Member];
  await elect(a);
  await write("old");

  const stopCodes = (): (string | undefined)[] => members.map(({ stopCode }) => stopCode);
  return { a, b, c, network, wait, complete, leader, start, stop, elect, write, backUp, stopCodes };
}

test("a restored follower stops, later leaders know why, and it does not start again", async () => {
  const { b, c, leader, start, elect, write, backUp, stopCodes } = await createCluster(3);
  const restore = await backUp(c);
  await write("new");
  restore();
  await start(c);
  assert.equal(stopCodes(), [undefined, undefined, "log-stale"]);
  assert.equal(leader().health(c.id), { status: "down", lag: 0, hasStaleLog: true });

  await elect(b);
  await start(c);
  assert.is(c.stopCode, "log-stale");
  assert.ok(leader().health(c.id)?.hasStaleLog);
});

test("a restored member does not apply entries that were replaced after its backup", async () => {
  const { a, b, c, network, wait, leader, start, write, backUp } = await createCluster(3);
  network.cut(a.id, b.id);
  network.cut(a.id, c.id);

  const proposals = Promise.allSettled(Array.from({ length: 9 }, () => leader().propose("uncommitted")));
  await wait(5_000);
  await proposals;

  const restore = await backUp(a);
  network.heal();
  await write("new");
  await wait(1_000);
  restore();
  await start(a);
  assert.equal([a.stopCode, a.items], ["log-stale", ["old"]]);
});

for (const [title, size, name] of [
  ["the leader of three", 3, "a"],
  ["the leader of two", 2, "a"],
  ["the follower of two", 2, "b"],
] as const) {
  test(`${title} catches up after a restore`, async () => {
    const { [name]: member, start, write, backUp } = await createCluster(size);
    const restore = await backUp(member);
    await write("new");
    restore();
    await start(member);
    await write("later");
    assert.equal([member.stopCode, member.items], [undefined, ["old", "new", "later"]]);
  });
}

for (const size of [1, 2, 3]) {
  test(`${size} of ${size} members start from backups of the same moment`, async () => {
    const { a, b, c, start, write, backUp } = await createCluster(size);
    const members = [a, b, c].slice(0, size);
    const restores: (() => void)[] = [];
    for (const member of members) restores.push(await backUp(member));

    await write("new");
    for (const restore of restores) restore();
    await start(...members);
    await write("later");

    for (const { stopCode, items } of members) {
      assert.equal([stopCode, items], [undefined, ["old", "later"]]);
    }
  });
}

// The elections decide which history has the higher term, and the writes which is longer.
for (const [before, after] of [
  [0, 0],
  [1, 0],
  [1, 1],
  [3, 0],
] as const) {
  for (const writes of [1, 5, 20]) {
    test(`the newest backup boots last: ${before} and ${after} elections, ${writes} writes`, async () => {
      const cluster = await createCluster(3, writes);
      const { a, b, c, leader, start, stop, elect, write, backUp, stopCodes } = cluster;
      const changeLeader = async (times: number): Promise<void> => {
        for (let done = 0; done < times; done++) await elect(leader().id === a.id ? b : a);
      };

      const restores = [await backUp(a), await backUp(b)];
      await changeLeader(before);
      await write("abandoned", 5);
      stop(c);
      for (const restore of restores) restore();

      await start(a, b);
      await write("later", writes);
      await changeLeader(after);
      await start(c);
      assert.equal(stopCodes(), [undefined, undefined, "log-stale"]);

      await write("last");
      assert.equal(a.items, ["old", ...Array(writes).fill("later"), "last"]);
      assert.equal(b.items, a.items);
    });
  }
}

test("a backup from when the member was alone does not remain a second cluster", async () => {
  const { a, b, c, complete, leader, start, elect, write, backUp, stopCodes } = await createCluster(1);
  const restore = await backUp(a);
  for (const member of [b, c]) {
    await complete(leader().addLearner(member.id, member.id));
    await start(member);
  }

  // Both leaders will have the same term, so neither would give way.
  await elect(b);
  restore();
  await start(a);
  assert.equal(stopCodes(), ["log-stale", undefined, undefined]);

  await write("later");
  assert.equal(b.items, ["old", "later"]);
});

test("such a member also stops if the only other one cannot be elected", async () => {
  const { a, b, complete, leader, start, backUp } = await createCluster(1);
  const restore = await backUp(a);
  await complete(leader().addLearner(b.id, b.id));
  await start(b);

  restore();
  await start(a);
  assert.equal([a.stopCode, b.stopCode], ["log-stale", undefined]);
});

test.run();
