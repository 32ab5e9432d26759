import { test } from "uvu";
import * as assert from "uvu/assert";
import { createUnitQueue } from "../../../../src/core/leader/machines/unit-queue.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

const sameGeneration = () => 1;

test("a start that fails is tried again after growing delays, however often its unit is looked at", async () => {
  const { clock } = testContext(testCluster("m1"));
  const tries: number[] = [];
  let isDue = true;

  const queue = createUnitQueue(
    clock,
    async (unit) => {
      if (!isDue) return;

      isDue = false;
      tries.push(clock.now());

      queue.fail(unit, "dependency", () => {
        isDue = true;
      });
      queue.settle(unit); // as each state does that the failure brings
    },
    String,
    sameGeneration,
  );

  queue.settle("x.service");
  await clock.advance(8_000);

  const gaps = tries.slice(1).map((at, i) => at - (tries[i] ?? 0));
  assert.equal(gaps, [500, 1000, 2000, 4000]);
});

test("a second start that fails before the first is tried again is tried again too", async () => {
  const { clock } = testContext(testCluster("m1"));
  const prepared: string[] = [];
  const queue = createUnitQueue(clock, async () => {}, String, sameGeneration);
  queue.fail("x.service", "dependency", () => prepared.push("first"));
  queue.fail("x.service", "dependency", () => prepared.push("second"));
  await clock.advance(8_000);
  assert.equal(prepared, ["first", "second"]);
});

test("what lies behind a problem is told on while the tries after it end in the same way", async () => {
  const { clock } = testContext(testCluster("m1"));
  const queue = createUnitQueue(clock, async () => {}, String, sameGeneration);

  const fail = (problem: string) => {
    queue.fail("x.service", problem, () => {});
    return queue.problem("x.service");
  };

  assert.is(fail("dependency"), "dependency");
  queue.explain("x.service", "dependency", "volume-held", "held");
  await clock.advance(clock.now() + 600);
  assert.is(fail("dependency"), "volume-held");
  assert.is(queue.problemCode("x.service"), "held");
  assert.is(fail("timeout"), "timeout");
  assert.is(queue.problemCode("x.service"), undefined);
  assert.is(fail("dependency"), "dependency");

  queue.explain("x.service", "dependency", "volume-held");
  queue.succeed("x.service");
  assert.is(fail("dependency"), "dependency");
});

test("what was waited for is there: the next try is made at once, and the delays begin anew", async () => {
  const { clock } = testContext(testCluster("m1"));
  const done: string[] = [];
  const pass = (ms: number) => clock.advance(clock.now() + ms);
  const queue = createUnitQueue(clock, async () => void done.push("work"), String, sameGeneration);

  for (let count = 0; count < 8; count++) {
    queue.fail("x.service", "held", () => done.push("prepare"));
    await pass(31_000);
  }

  done.length = 0;
  queue.fail("x.service", "held", () => done.push("prepare"));
  await pass(1);
  assert.equal(done, []);

  queue.hurry("x.service");
  await pass(1);
  assert.equal(done, ["prepare", "work"]);

  await pass(60_000);
  assert.equal(done, ["prepare", "work"], "the one that was waited for is not made too");

  queue.fail("x.service", "held", () => done.push("prepare"));
  await pass(500);
  assert.equal(done, ["prepare", "work", "prepare", "work"]);

  queue.hurry("other.service");
  await pass(1);
  assert.is(done.length, 4, "what does not wait is left alone");
});

test.run();
