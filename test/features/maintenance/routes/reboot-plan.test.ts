import { test } from "uvu";
import * as assert from "uvu/assert";
import { leaseTarget } from "../../../../src/core/lease/paths.ts";
import { rebootMachines } from "../../../../src/features/maintenance/requests.ts";
import { served } from "../../../api/served.ts";
import { fakeMachine } from "../../../core/leader/link.ts";

const exclusive = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";
const names = ["a.service", "b.service", "c.service"];

async function withCluster(check) {
  const cluster = await served(["m1", "m2", "m3"]);
  try {
    await cluster.start(Object.fromEntries(names.map((name) => [name, exclusive])));
    await check(cluster, async () => (await cluster.ask("GET", "/v1/reboots/plan")).json.machines);
  } finally {
    await cluster.end();
  }
}

test("the plan shows every move that the rolling reboot makes", () =>
  withCluster(async ({ requests, pass, home, cutOff, machines, replica, leader }, plan) => {
    const steps = await plan();
    await rebootMachines(
      requests,
      steps.map(({ machine }) => machine.id),
      false,
      "reboot",
    );

    const homes = Object.fromEntries(names.map((name) => [name, home(name)]));
    for (const { machine, groups } of steps) {
      const isDown = () => machines[machine.id].done.some((step) => step.startsWith("reboot "));
      for (let seconds = 0; seconds < 200 && !isDown(); seconds++) await pass(1_000);
      assert.ok(isDown(), leader.reboots.obstacle(replica.state.machines.get(machine.id)));

      for (const { units, to } of groups) homes[units[0]] = to.id;
      assert.equal(names.map(home), Object.values(homes));

      cutOff(machine.id);
      await pass(10_000);
      machines[machine.id] = fakeMachine(machine.id, `next-of-${machine.id}`);
      machines[machine.id].active.set(leaseTarget, "active");
    }

    assert.is(steps.flatMap(({ groups }) => groups).length, 4, "only the first machine's unit moves twice");
  }));

test("a service's standby reboots before its machine", () =>
  withCluster(async ({ replica, home }, plan) => {
    const unit = names.find((name) => home(name) === "m1");
    replica.state.newestData.set(unit, { machine: "m1", copy: { machine: "m3" } });

    assert.equal(
      (await plan()).map(({ machine }) => machine.id),
      ["m2", "m3", "m1"],
    );
  }));

test("the instances of a replica set stay, and need no --interrupt", () =>
  withCluster(async ({ start, home }, plan) => {
    const text =
      "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nPrimaryHook=/bin/hook\nData=/srv/db\nPort=db:5432\n";
    await start(Object.fromEntries([1, 2, 3].map((n) => [`db@${n}.service`, text])));
    assert.ok(home("db@1.service"));

    const groups = (await plan()).flatMap(({ groups }) => groups);
    assert.equal(
      groups.filter(({ to }) => !to),
      [],
    );
  }));

test.run();
