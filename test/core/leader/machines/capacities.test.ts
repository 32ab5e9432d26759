import { test } from "uvu";
import * as assert from "uvu/assert";
import { decideCapacity } from "../../../../src/core/leader/decisions/reports.ts";
import type { MachineController } from "../../../../src/core/leader/machines/controller.ts";
import { agreeOn, createQueue } from "../../../../src/core/leader/queue.ts";
import { testCluster } from "../../cluster/state.ts";
import { type TestContext, testContext } from "../test-context.ts";

/** What is done about the capacity that machine m1 says it has. */
function capacitiesOf(context: TestContext, said: () => unknown) {
  const machine = {
    get capacity() {
      return said();
    },
  };

  context.controllers.set("m1", machine as MachineController);
  return createQueue(context, agreeOn(context, decideCapacity));
}

const capacity = { memoryBytes: 2 ** 30, cpus: 2 };

test("what a machine has is agreed on once, and again when it differs", async () => {
  const cluster = testCluster("m1");
  const context = testContext(cluster);
  let said = capacity;
  const capacities = capacitiesOf(context, () => said);

  const look = async () => {
    capacities.look(["m1"]);
    capacities.look(["m1"]);
    await context.clock.advance(0);
  };

  await look();
  await look();
  assert.is(context.proposed.length, 1);
  assert.equal(cluster.state.machines.get("m1")?.capacity, capacity);

  said = { ...capacity, cpus: 4 };
  await look();
  assert.is(cluster.state.machines.get("m1")?.capacity?.cpus, 4);
});

test.run();
