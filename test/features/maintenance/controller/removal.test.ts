import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewMachine } from "../../../../src/api/views/machine.ts";
import { whyWaiting } from "../../../../src/features/datasets/decisions/placement.ts";
import { machine } from "../../../core/cluster/state.ts";
import { leading } from "../../../core/leader/leading.ts";
import { fakeMachine } from "../../../core/leader/link.ts";
import { database, saver, unit } from "../../datasets/decisions/database.ts";

/** A database on m1, which fails over only after a minute, and the steps that hand it over. */
async function scene(setup = {}) {
  const cluster = await database({
    options: "FailoverDelay=60s",
    helperOptions: "FailoverDelay=60s",
    ...setup,
  });

  const steps: string[] = [];

  const record = (id: string) => {
    const { link, active, become } = cluster.machines[id];
    const { start, stop } = link;
    link.markData = async () => (id === "m1" ? "kept" : "restored");

    link.stop = (name) => {
      if (name === unit && active.get(unit) === "active") steps.push("stop");
      return stop(name);
    };

    link.start = async (name) => {
      if (name === unit) steps.push(id === "m1" ? "start on m1" : "start elsewhere");
      if (name !== saver) return start(name);

      steps.push("backup");
      const run = { startedAtMs: cluster.clock.wall(), isGood: true };
      become(name, "activating");
      await new Promise((resolve) => cluster.clock.after(300, resolve));
      become(name, "inactive", run);

      return "done";
    };
  };

  Object.keys(cluster.machines).forEach(record);

  const remove = () => cluster.outcome(cluster.requests.removeMachine("m1", cluster.key()));

  const expectHandover = () => {
    assert.equal(steps.slice(-3), ["stop", "backup", "start elsewhere"]);
    assert.is(cluster.machines[cluster.home(unit)].active.get(unit), "active");
    assert.not(cluster.state.machines.has("m1"));
  };

  return { ...cluster, steps, record, remove, expectHandover };
}

test("a reachable machine hands its service over after a final backup", async () => {
  const { remove, pass, expectHandover } = await scene();
  assert.is(await remove(), "ok");

  await pass(20_000);
  expectHandover();
});

test("so does a machine that returns during its removal", async () => {
  const { cutOff, record, remove, pass, expectHandover } = await scene();
  const reconnect = cutOff("m1");
  await pass(10_000);
  assert.is(await remove(), "ok");

  reconnect();
  record("m1");
  await pass(25_000);
  expectHandover();
});

test("after a reboot during the removal, the service first returns to its data", async () => {
  const { cutOff, machines, steps, record, remove, pass, expectHandover } = await scene();
  cutOff("m1");
  await pass(10_000);
  await remove();

  machines.m1 = fakeMachine("m1", "second-boot");
  record("m1");
  await pass(60_000);
  assert.is(steps[0], "start on m1");
  expectHandover();
});

test("a service that cannot move keeps running, until the removal is cancelled or another machine takes it", async () => {
  const { requests, leader, state, steps, key, outcome, remove, pass, expectHandover } = await scene();
  const view = () => viewMachine(leader, state.machines.get("m1"), null);
  for (const id of ["m2", "m3"]) await outcome(requests.setDrained(id, true, key()));
  await remove();
  await pass(60_000);
  assert.is(view().status, "removing");
  assert.match(view().statusReason, `the latest data of ${unit}`);
  assert.is(view().drain.stuck.length, view().drain.left);

  await outcome(requests.setDrained("m1", false, key()));
  await outcome(requests.setDrained("m2", false, key()));
  await pass(60_000);
  assert.equal([view().status, view().drain, steps], ["ready", null, []]);

  await remove();
  await pass(20_000);
  expectHandover();
});

test("enrolling the machine again cancels its removal too", async () => {
  const { cutOff, requests, state, key, outcome, remove, home, pass } = await scene();
  const reconnect = cutOff("m1");
  await pass(10_000);
  await remove();
  await outcome(requests.enrol(machine("m1"), key()));
  reconnect();
  await pass(30_000);
  assert.is(home(unit), "m1");
  assert.not(state.machines.get("m1").isDrained);
});

test("a service without a final backup is refused at once, and kept if its machine only returns later", async () => {
  const { cutOff, state, remove, home, pass } = await scene({ environment: "OTHER=x" });
  assert.is(await remove(), "data-loss");

  const reconnect = cutOff("m1");
  await pass(10_000);
  assert.is(await remove(), "ok");

  const { active } = reconnect();
  await pass(120_000);
  assert.equal([home(unit), active.get(unit), state.machines.has("m1")], ["m1", "active", true]);
});

test("a lost machine is forgotten, and a service that waits for it says how to bring it back", async () => {
  const { cutOff, leader, state, remove, pass } = await scene({
    options: "MaxDataLoss=0",
    helperOptions: "",
  });
  cutOff("m1");
  await pass(2_000);
  await remove();
  await pass(30_000);
  assert.not(state.machines.has("m1"));
  assert.match(whyWaiting(leader.view, unit), /if it still works, list it in cluster\.toml/);
});

async function lostWhileWaiting() {
  const cluster = await scene({ options: "MaxDataLoss=0", helperOptions: "" });
  const { requests, state, key, outcome, remove, pass, cutOff } = cluster;
  for (const id of ["m2", "m3"]) await outcome(requests.setDrained(id, true, key()));
  await remove();

  const reconnect = cutOff("m1");
  await pass(30_000);
  assert.is(state.machines.get("m1")?.status, "lost");
  return { ...cluster, reconnect };
}

test("a waiting removal outlasts an outage of the machine with the data", async () => {
  const { reconnect, record, pass, home } = await lostWhileWaiting();
  const { active } = reconnect();
  record("m1");
  await pass(30_000);
  assert.equal([home(unit), active.get(unit)], ["m1", "active"]);
});

test("unless the operator repeats the removal, or confirms that the machine is dead", async () => {
  const dead = { kind: "confirm-dead", machine: "m1", held: [], operator: "operator", earlyMs: 0 };
  for (const giveUp of [({ remove }) => remove(), ({ leader }) => leader.propose(dead)]) {
    const cluster = await lostWhileWaiting();
    await giveUp(cluster);
    await cluster.pass(2_000);
    assert.not(cluster.state.machines.has("m1"));
  }
});

test("a unit without data that fits nowhere else does not hold up the removal", async () => {
  const { start, requests, replica, machines, home, pass } = await leading("m1", "m2");
  await start({ "pinned.service": "[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineID=m1\n" });
  await requests.removeMachine("m1", "remove");
  await pass(2_000);
  assert.not(replica.state.machines.has("m1"));
  assert.is(home("pinned.service"), undefined);
  assert.is(machines.m1.active.get("pinned.service"), "inactive");
});

test("a service on a local mount holds it up until it is stopped", async () => {
  const { start, requests, replica, home, pass } = await leading("m1", "m2");
  await start({
    "srv.mount": "[Mount]\nWhat=/dev/sdb\nWhere=/srv\n[X-Flotilla]\nAccess=local\n",
    "app.service": "[Unit]\nRequiresMountsFor=/srv\n[Service]\nExecStart=/bin/x\n",
  });

  const id = home("app.service");
  await requests.removeMachine(id, "remove");
  await pass(60_000);
  assert.is(home("app.service"), id);

  await requests.desire(["app.service"], "loaded", "stop");
  await pass(2_000);
  assert.not(replica.state.machines.has(id));
});

test("a witness stays drained when its removal is cancelled", async () => {
  const { requests, replica, cutOff, pass } = await leading("m1", machine("m2", { isWitness: true }));
  cutOff("m2");
  await pass(1_000);
  await requests.removeMachine("m2", "remove");
  await requests.setDrained("m2", false, "cancel");
  await pass(60_000);
  assert.is(replica.state.machines.get("m2").isDrained, true);
});

test.run();
