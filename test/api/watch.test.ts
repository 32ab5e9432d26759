import { test } from "uvu";
import * as assert from "uvu/assert";
import { createEventReader } from "../../src/api/client/event-reader.ts";
import { emptyCluster, takeMessage } from "../../src/api/client/watched-cluster.ts";
import { machineViewer } from "../../src/api/routes/machine.ts";
import { viewUnit } from "../../src/api/views/unit.ts";
import { createWatch, type WatchOptions } from "../../src/api/watch.ts";
import { lead } from "../../src/core/leader/leader.ts";
import { viewVolumes } from "../../src/features/volumes/routes/hooks.ts";
import type { FlotillaError } from "../../src/util/error.ts";
import { type Leading, leading } from "../core/leader/leading.ts";
import { SINCE_US } from "../core/leader/link.ts";
import { createRandomCourse } from "./random-course.ts";

const service = "[Service]\nExecStart=/bin/x\n";

/** One viewer of a member's watch. */
function view(watch: ReturnType<typeof createWatch>, isDirect = false) {
  const over = new AbortController();
  const cluster = emptyCluster();
  const reader = createEventReader();
  const messages: { event: string; data: string }[] = [];

  const ended = (async () => {
    for await (const chunk of watch.stream(isDirect, over.signal)) {
      for (const message of reader.read(chunk.toString())) {
        messages.push(message);
        takeMessage(cluster, message);
      }
    }
  })().catch((error: FlotillaError) => error.code);

  return { cluster, messages, ended, leave: () => over.abort() };
}

const options = (member: Leading, more: Partial<WatchOptions> = {}): WatchOptions => ({
  clock: member.clock,
  leading: () => member as unknown as ReturnType<WatchOptions["leading"]>,
  watchLeader: () => Promise.reject(new Error("nobody")),
  agreed: () => ({ units: [], machines: [] }),
  ...more,
});

/** What the leader would answer to somebody who asks for everything now. */
function asked({ leader, consensus }: Leading) {
  const { state } = leader.view;
  const names = [...new Set([...state.units.keys(), ...state.placements.keys()])].sort();
  return JSON.parse(
    JSON.stringify({
      units: names.map((name) => viewUnit(leader, name)),
      machines: [...state.machines.values()].map(machineViewer({ leader, consensus })),
      volumes: viewVolumes(leader),
    }),
  );
}

const sorted = <T>(things: ReadonlyMap<string, T>): T[] =>
  [...things].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, thing]) => thing);

/** Remaining times go on between two messages. */
const timeless = (cluster: object): string =>
  JSON.stringify(cluster).replaceAll(/\d+\.\d s|"takeoverInMs":\d+/g, "");

/** Virtual time for everything to be told: what changes with the clock is looked at once a second. */
const TOLD_MS = 1_300;

for (const seed of [1, 2, 3]) {
  test(`a viewer knows what the leader would answer, whatever happens (${seed})`, async () => {
    const member = await leading("m1", "m2", "m3");
    const { pass, leader } = member;
    const course = createRandomCourse(member, seed);
    const viewer = view(createWatch(options(member)));

    for (let n = 0; n < 60; n++) {
      const what = course.next();

      const told = () => {
        const { units, machines, volumes } = viewer.cluster;
        return { units: sorted(units), machines: sorted(machines), volumes: sorted(volumes) };
      };

      for (let part = 0; part < TOLD_MS; part += 50) await pass(50);

      // Something may have happened by itself just now.
      if (timeless(told()) !== timeless(asked(member))) {
        for (let part = 0; part < 300; part += 50) await pass(50);
      }

      assert.is(timeless(told()), timeless(asked(member)), what);
    }

    assert.ok(viewer.messages.length > 5);
    assert.equal(viewer.messages.filter(({ event }) => event === "whole").length, 1);

    viewer.leave();
    leader.end();
  });
}

test("one change is one short message, soon; a burst of changes is one, too", async () => {
  const member = await leading("m1", "m2");
  const many = Object.fromEntries(Array.from({ length: 50 }, (_, n) => [`app${n}.service`, service]));
  await member.start(many);

  const watch = createWatch(options(member));
  const viewer = view(watch);
  await member.pass(1_500);

  assert.equal(
    viewer.messages.map(({ event }) => event),
    ["whole"],
  );

  member.machines[member.home("app7.service") ?? ""]?.become("app7.service", "failed");
  await member.pass(150);
  assert.is(viewer.messages.length, 2);

  const change = JSON.parse(viewer.messages[1]?.data ?? "");
  assert.equal(
    change.units.map(({ name }: { name: string }) => name),
    ["app7.service"],
  );
  assert.equal(Object.keys(change), ["at", "units"]);

  for (let n = 10; n < 40; n++) {
    member.machines[member.home(`app${n}.service`) ?? ""]?.become(`app${n}.service`, "failed");
  }

  await member.pass(150);
  assert.is(JSON.parse(viewer.messages[2]?.data ?? "").units.length, 30);

  viewer.leave();
  member.leader.end();
});

test("another member shows the same, and watches the leader once for all its viewers", async () => {
  const member = await leading("m1", "m2");
  await member.start({ "app.service": service });

  const atLeader = createWatch(options(member));
  const streams: AbortSignal[] = [];
  let isReached = true;

  const elsewhere = createWatch(
    options(member, {
      leading: () => undefined,
      watchLeader: async (write, signal) => {
        if (!isReached) throw new Error("no leader");
        streams.push(signal);
        for await (const chunk of atLeader.stream(true, signal)) write(chunk.toString());
      },
    }),
  );

  const [one, other] = [view(elsewhere), view(elsewhere)];
  await member.pass(1_500);

  const { units } = asked(member);
  for (const { cluster } of [one, other]) assert.equal(sorted(cluster.units), units);
  assert.is(streams.length, 1);

  one.leave();
  await member.pass(200);
  assert.not.ok(streams[0]?.aborted, "somebody looks on");

  other.leave();
  await member.pass(200);
  assert.ok(streams[0]?.aborted);

  isReached = false;
  const late = view(elsewhere);
  await member.pass(4_000);

  assert.equal(
    late.messages.map(({ event }) => event),
    ["whole"],
  );
  assert.is(late.cluster.leader, null);

  late.leave();
  assert.is(await view(elsewhere, true).ended, "not-leader");
  member.leader.end();
});

test("a new leader finds out since when units are as they are", async () => {
  const member = await leading("m1", "m2");
  await member.start({ "a.service": service, "all.service": `${service}[X-Fleet]\nGlobal=true\n` });

  const viewer = view(createWatch(options(member)));
  await member.pass(500);

  const since = new Date(SINCE_US / 1000).toISOString();
  assert.equal(
    [...viewer.cluster.units.values()].flatMap(({ observed }) => observed.map((one) => one.since)),
    [since, since, since],
  );
  assert.is(viewer.messages.length, 1, "they come with the first picture");

  viewer.leave();
  member.leader.end();
});

test("a change of leaders tells only who leads, and what is different then", async () => {
  const [before, after] = [await leading("m1", "m2"), await leading("m1", "m2")];
  for (const member of [before, after]) await member.start({ "a.service": service, "b.service": service });
  await after.start({ "c.service": service });

  let now: Leading | undefined = before;
  const watch = createWatch({
    ...options(before),
    leading: () => now as unknown as ReturnType<WatchOptions["leading"]>,
  });

  const viewer = view(watch);
  await before.pass(1_500);
  now = undefined;
  before.leader.end();
  await before.pass(300);
  assert.is(viewer.cluster.leader, null);
  assert.is(viewer.cluster.units.size, 2);

  now = after;
  await before.pass(300);
  await after.pass(300);
  await before.pass(300);
  assert.is(viewer.cluster.leader, "here");
  assert.equal([...viewer.cluster.units.keys()].sort(), ["a.service", "b.service", "c.service"]);
  assert.is(viewer.messages.filter(({ event }) => event === "whole").length, 1);

  viewer.leave();
  after.leader.end();
});

test("after a long time without a leader, the old states do not pass for the new leader's", async () => {
  for (const [leaderlessMs, state] of [
    [300, "active"],
    [5_000, "unknown"],
  ] as const) {
    const [before, after] = [await leading("m1"), await leading("m1")];
    for (const member of [before, after]) await member.start({ "a.service": service });

    let now: Leading | undefined = before;
    const viewer = view(createWatch(options(before, { leading: () => now as never })));
    await before.pass(1_500);
    now = undefined;
    before.leader.end();
    await before.pass(leaderlessMs);

    after.leader.end();
    const leader = lead({ ...after.options, clock: before.clock, connect: () => new Promise(() => {}) });
    now = { ...after, leader };
    await before.pass(900);
    assert.equal(
      [viewer.cluster.leader, viewer.cluster.units.get("a.service")?.observed[0]?.active],
      ["here", state],
    );

    viewer.leave();
    leader.end();
  }
});

test("a removed member leaves the view", async () => {
  const member = await leading("m1");
  const [here] = member.consensus.members();
  member.consensus.members = () => [here, { ...here, id: "other" }];

  const viewer = view(createWatch(options(member)));
  await member.pass(TOLD_MS);
  assert.equal([...viewer.cluster.members.keys()], ["here", "other"]);

  member.consensus.members = () => [here];
  await member.pass(TOLD_MS);
  assert.equal([...viewer.cluster.members.keys()], ["here"]);

  viewer.leave();
  member.leader.end();
});

test.run();
