import { test } from "uvu";
import * as assert from "uvu/assert";
import { leaseTarget } from "../../../../src/core/lease/paths.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { type Leading, leading } from "../leading.ts";
import { type FakeMachine, fakeMachine } from "../link.ts";

const units = {
  "db.service": "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n",
  "user.service": "[Unit]\nRequires=db.service\n[Service]\nExecStart=/bin/user\n[X-Flotilla]\nExclusive=no\n",
};

/** m1 as it is found after its fence, or after the connection was lost: its files are there, nothing runs. */
function foundAgain({ machines }: Leading): FakeMachine {
  const before = machines["m1"]!;
  const after = fakeMachine("m1");
  for (const [path, text] of before.files) after.files.set(path, text);
  for (const [unit, generation] of before.started) after.started.set(unit, generation);
  Object.assign(after.link.inventory, { units: Object.keys(units) });
  after.active.set(leaseTarget, "active");
  Object.assign(machines, { m1: after });
  before.link.close(new FlotillaError("lease-lapsed", "fenced"));

  return after;
}

test("a fence stops what requires an exclusive unit along with it: that starts again too", async () => {
  const cluster = await leading("m1");
  await cluster.start(units);
  assert.is(cluster.machines["m1"]?.active.get("user.service"), "active");

  const after = foundAgain(cluster);
  await cluster.pass(5000);
  assert.is(after.active.get("db.service"), "active");
  assert.is(after.active.get("user.service"), "active");
});

test("a restart that systemd never received is repeated as a restart", async () => {
  const unit = (version) => ({ "web.service": `[Service]\nExecStart=/bin/web ${version}\n` });
  const cluster = await leading("m1");
  const { link } = cluster.machines["m1"]!;
  await cluster.start(unit(1));

  const { restart } = link;
  let requests = 0;
  link.restart = (name) => (++requests === 1 ? Promise.reject(new Error("no reply")) : restart(name));
  await cluster.start(unit(2));
  await cluster.pass(5000);
  assert.is(requests, 2);
});

test("it starts again also when the connection is lost before it does", async () => {
  const cluster = await leading("m1");
  await cluster.start(units);

  let last: FakeMachine | undefined;
  const { link } = foundAgain(cluster);
  link.gate = async () => {
    last = foundAgain(cluster);
    throw new Error("the connection is lost");
  };

  await cluster.pass(10_000);
  assert.is(last?.active.get("db.service"), "active");
  assert.is(last?.active.get("user.service"), "active");
});

test("a start that succeeds ends the problem of those before, however far off their next try was", async () => {
  const cluster = await leading("m1");
  const machine = cluster.machines["m1"]!;
  machine.results.set("start late.service", "dependency");
  await cluster.start({ "late.service": "[Service]\nExecStart=/bin/late\n" });
  await cluster.pass(5000); // Tried again after 0.5, 1 and 2 s; the next time is 4 s later.

  const problem = () => cluster.leader.controllers.get("m1")?.unitProblem("late.service");
  assert.match(problem() ?? "", '"dependency"');
  assert.is(cluster.leader.controllers.get("m1")?.unitProblemCode("late.service"), "job-dependency");

  machine.results.clear();
  await cluster.requests.desire(["late.service"], "launched", "again");
  await cluster.pass(100);
  assert.is(machine.active.get("late.service"), "active");
  assert.is(problem(), undefined);
});

test("the problem of a failed start is not reported for the next start that an operator requests", async () => {
  const unit = (version) => ({ "late.service": `[Service]\nExecStart=/bin/late ${version}\n` });
  const requests = {
    replace: (cluster) => cluster.start(unit(2)),
    restart: async ({ requests, pass }) => {
      await requests.desire(["late.service"], "launched", "again");
      await pass(1000);
    },
  };

  for (const [name, request] of Object.entries(requests)) {
    const cluster = await leading("m1");
    const machine = cluster.machines["m1"]!;
    machine.results.set("start late.service", "dependency");
    await cluster.start(unit(1));
    await cluster.pass(35_000); // The next retry is more than 20 s away.

    const problem = () => cluster.leader.controllers.get("m1")?.unitProblem("late.service");
    assert.match(problem() ?? "", '"dependency"');

    let starts = 0;
    machine.link.start = () => new Promise(() => starts++);
    await request(cluster);
    assert.equal([starts, problem()], [1, undefined], name);
  }
});

test("a start that fails after its definition was replaced is no failure of the new definition", async () => {
  const unit = (version) => ({ "late.service": `[Service]\nExecStart=/bin/late ${version}\n` });
  const cluster = await leading("m1");
  const { link, active } = cluster.machines["m1"]!;
  const { start, writeFiles } = link;
  let endJob = (_result) => {};

  link.start = () => new Promise((resolve) => (endJob = resolve));
  await cluster.start(unit(1));

  let allowWrites = () => {};
  const isWritable = new Promise((resolve) => (allowWrites = resolve));
  link.start = start;
  link.writeFiles = (files) => isWritable.then(() => writeFiles(files));
  await cluster.start(unit(2));
  endJob("dependency");
  await cluster.pass(100);
  assert.is(cluster.leader.controllers.get("m1")?.unitProblem("late.service"), undefined);

  allowWrites();
  await cluster.pass(1000);
  assert.is(active.get("late.service"), "active");
});

test("it starts again also when the start of the exclusive one was never noted", async () => {
  const cluster = await leading("m1");
  await cluster.start(units);

  const after = foundAgain(cluster);
  after.started.delete("db.service");
  await cluster.pass(5000);
  assert.is(after.active.get("db.service"), "active");
  assert.is(after.active.get("user.service"), "active");
});

test("it starts again also when it is still stopping while the exclusive one starts", async () => {
  const cluster = await leading("m1");
  await cluster.start(units);

  const after = foundAgain(cluster);
  after.active.set("user.service", "deactivating");
  await cluster.pass(5000);
  assert.is(after.active.get("user.service"), "active");
});

test("what runs without it is left alone", async () => {
  const cluster = await leading("m1");
  await cluster.start(units);

  const after = foundAgain(cluster);
  after.active.set("user.service", "active");
  await cluster.pass(5000);
  assert.not(after.done.some((what) => /(start|stop|forget) user/.test(what)));
});

for (const isExclusive of ["yes", "no"]) {
  test(`what systemd stopped with a destroyed unit starts again once that is back; Exclusive=${isExclusive}`, async () => {
    for (const neededIsExclusive of ["yes", "no"]) {
      const cluster = await leading("m1");
      const machine = cluster.machines["m1"]!;
      const text = `[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=${neededIsExclusive}\n`;
      const user = units["user.service"].replace("=no", `=${isExclusive}`);

      await cluster.start({ "db.service": text, "user.service": user });
      await cluster.requests.destroy(["db.service"], "destroyed");
      machine.become("user.service", "inactive");
      await cluster.pass(1000);
      assert.is(machine.active.get("user.service"), "inactive", "without it, it must not start");

      await cluster.requests.submit(
        [{ name: "db.service", text }],
        { desired: undefined, replace: true },
        "again",
      );

      await cluster.pass(1000);
      assert.is(machine.active.get("user.service"), "active");
    }
  });
}

test.run();
