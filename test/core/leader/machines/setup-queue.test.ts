import { test } from "uvu";
import * as assert from "uvu/assert";
import { createSetupQueue, setupWaitMsMax } from "../../../../src/core/leader/machines/setup-queue.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

/** When each setup begins, if each takes `setupMs`. The machine `urgent` stops waiting after 10 ms. */
async function beginnings(machines: number, setupMs: number, urgent?: number): Promise<number[]> {
  const clock = createVirtualClock();
  const turns = Array.from({ length: machines }, createSetupQueue(clock, machines));
  const begun = turns.map(async (turn, index) => {
    if (index === urgent) clock.after(10, turn.leave);
    await turn.wait();
    clock.after(setupMs, turn.leave);
    return clock.now();
  });

  await new Promise(setImmediate);
  await clock.advance(100_000);
  return Promise.all(begun);
}

test("four machines are set up at a time", async () => {
  assert.equal(await beginnings(9, 100), [0, 0, 0, 0, 100, 100, 100, 100, 200]);
});

test("an urgent machine does not wait, and takes no turn from the others", async () => {
  assert.equal(await beginnings(9, 100, 5), [0, 0, 0, 0, 100, 10, 100, 100, 100]);
});

test("machines that hang delay the others no longer than their suspicion is deferred", async () => {
  for (const machines of [1, 4, 5, 30, 100]) {
    assert.is(Math.max(...(await beginnings(machines, 60_000))), setupWaitMsMax(machines));
  }
});

test.run();
