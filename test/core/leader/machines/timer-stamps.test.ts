import { test } from "uvu";
import * as assert from "uvu/assert";
import { testCluster } from "../../cluster/state.ts";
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

test("after a failover the timer finds its last run, also if another unit starts it", async () => {
  const app = { "app.service": `[Unit]\nRequires=${timer}\n[Service]\nExecStart=/bin/app\n` };
  for (const { cutOff, pass, starts } of [await elapsed(), await elapsed(app, "app.service")]) {
    cutOff("m1");
    await pass(20_000);
    assert.equal(starts, ["m1 undefined", "m2 1000"]);
  }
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
