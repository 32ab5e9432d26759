import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../../../core/leader/leading.ts";

const unit = "flaky.service";
const policy = (lines: string) => `[Service]\nExecStart=/bin/flaky\n[X-Flotilla]\n${lines}`;

/** A cluster on whose `broken` machines the unit fails as soon as it is started. */
async function flaky(lines: string, machines: readonly string[], broken: readonly string[]) {
  const cluster = await leading(...machines);
  const isBroken = new Set(broken);
  for (const [id, machine] of Object.entries(cluster.machines)) {
    const { start } = machine.link;
    machine.link.start = async (name) => {
      const result = await start(name);
      if (isBroken.has(id)) machine.become(name, "failed");
      return result;
    };
  }

  await cluster.start({ [unit]: policy(lines) });

  const startsOn = (id: string) =>
    cluster.machines[id]?.done.filter((step) => step === `start ${unit}`).length ?? 0;

  return { ...cluster, startsOn, mend: () => isBroken.clear() };
}

test("a unit that failed moves to where it runs", async () => {
  const { home, pass, machines, replica } = await flaky("OnFailure=move\n", ["m1", "m2"], ["m1"]);
  await pass(10_000);
  assert.is(home(unit), "m2");
  assert.is(machines["m2"]?.active.get(unit), "active");
  assert.equal(
    replica.state.failures.get(unit)?.map(({ machine }) => machine),
    ["m1"],
  );
});

test("each machine is tried, ever later, until the limit is reached; a person begins anew", async () => {
  const all = ["m1", "m2", "m3"];
  const { home, pass, startsOn, replica, requests, mend } = await flaky(
    "OnFailure=move\nOnFailureLimit=3\n",
    all,
    all,
  );

  await pass(120_000);
  assert.is(
    all.map(startsOn).reduce((a, b) => a + b),
    4,
  );
  assert.equal(
    all.map((id) => startsOn(id) > 0),
    [true, true, true],
  );

  const rest = replica.state.rests.get(unit);
  assert.is(rest?.kind, "given-up");
  assert.match(rest?.reason ?? "", /failed 4 times/);

  const last = home(unit);
  await pass(600_000);
  assert.is(home(unit), last);

  mend();
  await requests.desire([unit], "launched", "again");
  await pass(1_000);
  assert.is(replica.state.rests.size, 0);
  assert.is(replica.state.failures.size, 0);
  assert.is(
    all.map(startsOn).reduce((a, b) => a + b),
    5,
  );
});

test("OnFailure=stay leaves it failed, also when it is moved", async () => {
  const { home, pass, startsOn, requests, replica } = await flaky("OnFailure=stay\n", ["m1", "m2"], ["m1"]);
  await pass(5_000);
  assert.is(home(unit), "m1");
  assert.is(replica.state.rests.get(unit)?.kind, "given-up");

  void requests.move(unit, "m2", "move");
  await pass(5_000);
  assert.is(home(unit), "m2");
  assert.is(startsOn("m2"), 0);
});

test("where no other machine takes it, it stays and says why", async () => {
  const { home, pass, leader } = await flaky("OnFailure=move\n", ["m1"], ["m1"]);
  await pass(5_000);
  assert.is(home(unit), "m1");
  assert.match(leader.failures.outlook(unit).problem ?? "", /there is no other machine/);
});

test("without OnFailure= nothing is remembered and nothing moves", async () => {
  const { home, pass, replica } = await flaky("", ["m1", "m2"], ["m1"]);
  await pass(20_000);
  assert.is(home(unit), "m1");
  assert.is(replica.state.failures.size + replica.state.rests.size, 0);
});

test("a unit that runs once is done when its start is, and is not started again where it is moved", async () => {
  const cluster = await leading("m1", "m2");
  await cluster.start({ "once.service": "[Service]\nType=oneshot\nExecStart=/bin/once\n" });
  assert.is(cluster.replica.state.rests.get("once.service")?.kind, "done");

  void cluster.requests.move("once.service", "m2", "move");
  await cluster.pass(5_000);
  assert.is(cluster.home("once.service"), "m2");
  assert.not.ok(cluster.machines["m2"]?.done.includes("start once.service"));

  cluster.machines["m2"]?.become("once.service", "inactive");
  await cluster.requests.desire(["once.service"], "launched", "again");
  await cluster.pass(1_000);
  assert.ok(cluster.machines["m2"]?.done.includes("start once.service"));
});

for (const exclusive of ["no", "yes"]) {
  test(`a timer's job that was started by hand is left to the timer after a move (Exclusive=${exclusive})`, async () => {
    const { start, requests, pass, machines, home } = await leading("m1", "m2");
    await start({
      "job.service": `[Service]\nType=oneshot\nExecStart=/bin/job\n[X-Flotilla]\nExclusive=${exclusive}\n`,
      "job.timer": "[Timer]\nOnCalendar=daily\n",
    });

    void requests.move("job.timer", "m2", "move");
    await pass(5_000);
    assert.is(home("job.service"), "m2");

    const steps = machines.m2.done.filter((step) => /^(start|gate) job/.test(step));
    assert.not.ok(steps.includes("start job.service"));
    assert.ok(steps.includes("start job.timer"));
    assert.is(steps.includes("gate job.service"), exclusive === "yes");
  });
}

test("a client that waits for news of the unit is told that it could not be moved", async () => {
  const { pass, leader } = await flaky("OnFailure=move\n", ["m1"], ["m1"]);
  assert.is(leader.failures.outlook(unit).problem, undefined);

  let isTold = false;
  const { watchers } = leader;
  void watchers.changed([unit], watchers.revision(), new AbortController().signal).then(() => {
    isTold = true;
  });

  await pass(2_000);
  assert.match(leader.failures.outlook(unit).problem ?? "", /there is no other machine/);
  assert.ok(isTold);
});

test.run();
