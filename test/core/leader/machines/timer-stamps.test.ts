import { test } from "uvu";
import * as assert from "uvu/assert";
import { dropInPath } from "../../../../src/core/lease/drop-in.ts";
import { machine, testCluster } from "../../cluster/state.ts";
import { leading } from "../leading.ts";

const timer = "job.timer";
const job = { name: "job.service", text: "[Service]\nType=oneshot\nExecStart=/bin/job\n" };
const daily = "[Timer]\nOnCalendar=daily\nPersistent=true\n";

/** The timer has elapsed at 1000 on m1. `starts` lists the stamp that systemd finds at each start of `starter`. */
async function elapsed(units = { [timer]: daily }, starter = timer) {
  const cluster = await leading("m1", "m2");
  const starts: string[] = [];
  for (const [id, { link, stamps }] of Object.entries(cluster.machines)) {
    const { start } = link;
    link.start = (unit) => {
      if (unit === starter) starts.push(`${id} ${stamps.get(timer)}`);
      return start(unit);
    };
  }

  const required = timer in units ? [] : [{ name: timer, text: daily }];
  await cluster.requests.submit([job, ...required], { desired: undefined, replace: true }, "job");
  await cluster.start(units);
  cluster.machines.m1.stamps.set(timer, 1000);
  cluster.machines.m1.become(timer, "active");
  await cluster.pass(100);

  const move = async (to: string) => {
    const moved = cluster.requests.move(starter, to, `move ${starts.length}`);
    await cluster.pass(5_000);
    await moved;
  };

  return { ...cluster, starts, move };
}

test("a timer that moves back finds the run on the other machine, even if no signal reported it", async () => {
  const { move, machines, starts } = await elapsed();
  await move("m2");
  machines.m2.stamps.set(timer, 2000);
  await move("m1");
  assert.equal(starts, ["m1 undefined", "m2 1000", "m1 2000"]);
});

test("after a failover, the dates until the end of the lease count as run, also if another unit starts the timer", async () => {
  const app = { "app.service": `[Unit]\nRequires=${timer}\n[Service]\nExecStart=/bin/app\n` };
  for (const { cutOff, pass, starts, clock, replica } of [
    await elapsed(),
    await elapsed(app, "app.service"),
  ]) {
    const leaseEndMs = clock.wall() + replica.state.lease.ttlMs;
    cutOff("m1");
    await pass(20_000);

    const [next, stampMs] = starts[1].split(" ");
    assert.equal([starts.length, next], [2, "m2"]);
    assert.ok(
      stampMs >= leaseEndMs && stampMs < leaseEndMs + 1_000,
      `${stampMs - leaseEndMs} ms after the end`,
    );
  }
});

test("with Exclusive=no, the next machine catches up on every date since the recorded run", async () => {
  const { cutOff, pass, starts } = await elapsed({ [timer]: `${daily}[X-Flotilla]\nExclusive=no\n` });
  cutOff("m1");
  await pass(20_000);
  assert.equal(starts, ["m1 undefined", "m2 1000"]);
});

const exclusiveUnits = ({ state }) =>
  [...state.placements.values()].flatMap(({ unit, exclusive }) => (exclusive ? unit : []));
const bound = {
  "app.service": "[Service]\nExecStart=/bin/app\n",
  [timer]: `[Unit]\nBindsTo=app.service\n${daily}`,
};

test("a timer is exclusive until it says otherwise, but its service and its requirements are not", async () => {
  const { replica, start, pass, machines } = await elapsed(bound);
  assert.equal(exclusiveUnits(replica), [timer]);

  await start({ [timer]: `${bound[timer]}[X-Flotilla]\nExclusive=no\n` });
  await pass(5_000);
  assert.equal([exclusiveUnits(replica), machines.m1.active.get(timer)], [[], "active"]);
});

test("a timer runs without the lease on a machine that cannot fence", async () => {
  const { start, replica, machines } = await leading({ ...machine("m1"), isExclusiveCapable: false });
  await start({ [job.name]: job.text, [timer]: daily });
  assert.equal([exclusiveUnits(replica), machines.m1.active.get(timer)], [[], "active"]);
});

/** A cluster in which `units` have started before the format of exclusive timers. */
async function beforeUpgrade(units, loaded = {}) {
  const cluster = await leading("m1", "m2");
  cluster.replica.state.format = 18;

  const texts = Object.entries(loaded).map(([name, text]) => ({ name, text }));
  await cluster.requests.submit([job, ...texts], { desired: "loaded", replace: true }, "job");
  await cluster.start(units);
  cluster.machines.m1.become(timer, "active");
  await cluster.pass(100);

  const upgrade = async () => {
    assert.equal(exclusiveUnits(cluster.replica), []);
    for (const { done } of Object.values(cluster.machines)) done.length = 0;
    await cluster.leader.propose({ kind: "raise-format", to: 19 });
    await cluster.pass(5_000);
  };

  return { ...cluster, upgrade };
}

test("a running timer comes under the lease without a stop or start of anything", async () => {
  const user = (more) => ({
    "app.service": `[Unit]\nRequires=${timer}\n[Service]\nExecStart=/bin/app\n${more}`,
  });

  for (const [units, loaded] of [
    [bound],
    [user(""), { [timer]: daily }],
    [user("[X-Flotilla]\nFailoverDelay=30s\n"), { [timer]: daily }],
  ]) {
    const { upgrade, machines, replica } = await beforeUpgrade(units, loaded);
    await upgrade();

    assert.equal(
      machines.m1.done.filter((deed) => /^(stop|start|restart|gate|ungate) (app|job)/.test(deed)),
      [`gate ${timer}`],
    );
    assert.match(machines.m1.files.get(dropInPath(timer)), "PartOf=flotilla-lease");
    assert.equal([exclusiveUnits(replica), replica.state.loose.size], [[timer], 0]);
  }
});

test("a timer keeps running while a lost machine may have it, and comes under the lease when that is over", async () => {
  const { upgrade, cutOff, pass, machines, replica } = await beforeUpgrade({ [timer]: daily });
  const reconnect = cutOff("m1");
  await pass(20_000);
  await upgrade();
  assert.equal([exclusiveUnits(replica), machines.m2.active.get(timer)], [[], "active"]);

  reconnect();
  await pass(40_000);
  machines.m2.become(timer, "active/running");
  await pass(1_000);
  assert.equal(exclusiveUnits(replica), [timer]);
});

test("the last run outlives destroy", async () => {
  const { requests, pass, start, starts, machines } = await elapsed();
  machines.m1.stamps.set(timer, 2000);
  await requests.destroy([timer], "destroy");
  await pass(1_000);
  await start({ [timer]: `${daily}[X-Fleet]\nMachineID=m2\n` });
  assert.equal(starts, ["m1 undefined", "m2 2000"]);
});

test("global timers and timers without Persistent= keep their stamps on their machines", async () => {
  for (const text of [`${daily}[X-Fleet]\nGlobal=true\n`, `${daily}Persistent=no\n`]) {
    assert.is((await elapsed({ [timer]: text })).replica.state.timers.size, 0);
  }
});

test("a stamp only advances, unless it came from a wrong clock, and few destroyed timers are kept", () => {
  const cluster = testCluster("m1");

  const note = (unit: string, stampMs: number) => {
    cluster.do({ kind: "timer-stamp", unit, stampMs });
    return cluster.state.timers.get(unit);
  };

  assert.equal(
    [2, 1, 9e14, 3].map((ms) => note(timer, ms)),
    [2, 2, 9e14, 3],
  );

  cluster.submit({ [timer]: daily }, "launched");
  for (let n = 0; n < 1_100; n++) note(`t${n}.timer`, 1);
  assert.is(cluster.state.timers.size, 1_002);
  assert.is(cluster.state.timers.get(timer), 3);
});

test.run();
