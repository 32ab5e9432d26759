import { test } from "uvu";
import * as assert from "uvu/assert";
import { sleep, systemClock } from "../../../src/util/clock.ts";
import { createWriterWatch } from "../../tools/demo/writers.ts";
import { unitFile } from "../../tools/rig/cluster.ts";
import { waitUntil } from "../../tools/rig/process.ts";
import type { Machine } from "../../tools/rig/rig.ts";
import { openScene, startOf, stateOf } from "../fixtures/scene.ts";

// Leaders that lose a machine which others still reach, and machines that leave in good order.

const scene = await openScene(import.meta.url);
const { rig, expect } = scene;
const redis = "app-redis.service";
const writers = createWriterWatch(`${rig.storage.directory}/data/app-redis-data`);
const looking = setInterval(writers.look, 25);
test.after(() => clearInterval(looking));

test.before.each(async () => {
  for (const machine of rig.machines) {
    machine.heal();
    await machine.boot();
  }

  await scene.untilWhole();
});

test.after.each(() => assert.is(writers.overlaps(), 0, "two processes wrote redis's data"));

const others = (...machines: readonly Machine[]) =>
  rig.machines.filter(({ name }) => !machines.some((machine) => machine.name === name));

/** Leadership is not handed over twice within 15 s. */
async function untilHandOver(): Promise<void> {
  const last = (await history(rig.machines[0] as Machine)).findLast(({ kind }) => kind === "hand-over");
  await sleep(systemClock, last === undefined ? 0 : last.at + 15_500 - Date.now());
}

const history = async (via: Machine) => (await scene.client(via).call("GET /v1/events")).events;

async function leadFrom(machine: Machine): Promise<void> {
  const isLeader = async () => (await scene.leader()).name === machine.name;
  if (!(await isLeader())) await expect("member", "transfer", machine.name);
  await waitUntil(5_000, `${machine.name} leads`, isLeader);
  await scene.untilWhole();
}

test("redis, with a lease that outlives a busy host", async () => {
  await expect("lease", "--ttl=10000");
  await expect("load", unitFile("mnt-data.mount"));
  await expect("start", unitFile(redis));
  await sleep(systemClock, 3_000); // Until every machine has been renewed so.
});

for (const [what, cut] of [
  ["in both directions", (a: Machine, b: Machine) => [a.shun(b), b.shun(a)]],
  ["on the way back", (a: Machine, b: Machine) => b.shun(a)],
] as const) {
  test(`the leader's link to redis's machine is cut ${what}: another member leads, and redis runs on`, async () => {
    const home = await scene.home(redis);
    const [leader, third] = others(home) as [Machine, Machine];
    await leadFrom(leader);
    await untilHandOver();

    const before = await startOf(home, redis);
    const known = (await history(third)).length;
    const cutAtMs = Date.now();
    cut(leader, home);

    await waitUntil(
      10_000,
      `${third.name} leads`,
      async () => (await scene.leader(third)).name === third.name,
    );

    const isReady = async () =>
      (await scene.client(third).machines()).machines.find(({ address }) => address === home.address)
        ?.status === "ready";

    await waitUntil(10_000, `${home.name} is ready`, isReady);
    await sleep(systemClock, 6_000);

    const events = (await history(third)).slice(known);
    const story = events.map(({ at, kind }) => `${kind} ${at - cutAtMs}`).join(", ");
    assert.is(await startOf(home, redis), before, `redis was started again: ${story}`);

    for (const kind of ["suspect", "hand-over", "machine-up"]) {
      assert.ok(
        events.some((event) => event.kind === kind),
        `${kind} is missing: ${story}`,
      );
    }

    assert.not.match(story, "lost");
    console.log(`# milliseconds after the cut: ${story}`);
  });
}

for (const verb of ["poweroff", "reboot"]) {
  test(`${verb} of the machine that leads and runs redis: redis moves while it waits, and nobody waits for a bound`, async () => {
    const home = await scene.home(redis);
    await leadFrom(home);

    const [via] = others(home) as [Machine, Machine];
    const known = (await history(via)).length;
    const boot = home.bootId();
    const startedAtMs = Date.now();

    await home.exec("systemctl", "--no-block", verb).catch(() => {});
    await waitUntil(10_000, "redis runs elsewhere", async () => {
      const seen = await scene.unit(redis, via).catch(() => undefined);
      return seen?.machine?.address !== home.address && seen?.observed[0]?.active === "active";
    });

    console.log(`# ${verb}: redis runs elsewhere after ${Date.now() - startedAtMs} ms`);
    await waitUntil(10_000, `${home.name} is down`, () => home.bootId() !== boot);
    await home.boot();
    await scene.untilWhole();

    const events = (await history(via)).slice(known);
    assert.ok(
      events.some(
        ({ kind, unit, message }) => kind === "released" && unit === redis && /acknowledged/.test(message),
      ),
      JSON.stringify(events),
    );
  });
}

test("two machines reboot at once: their units go to the third in time", async () => {
  const home = await scene.home(redis);
  const [next, last] = others(home) as [Machine, Machine];
  await leadFrom(last);

  const boots = [home, next].map((machine) => machine.bootId());
  await Promise.all(
    [home, next].map((machine) => machine.exec("systemctl", "--no-block", "reboot").catch(() => {})),
  );

  await waitUntil(
    10_000,
    `redis runs on ${last.name}`,
    async () => (await stateOf(last, redis)) === "active",
  );

  await waitUntil(20_000, "both are down", () =>
    [home, next].every((machine, n) => machine.bootId() !== boots[n]),
  );

  await Promise.all([home, next].map((machine) => machine.waitUp()));
  await scene.untilWhole();
  assert.equal(await scene.whereActive(redis), [last.name]);
});

test("the check for two writers saw redis before and after a failover", () => {
  assert.ok(writers.seen() >= 2, `${writers.seen()} writers were seen`);
});

test.run();
