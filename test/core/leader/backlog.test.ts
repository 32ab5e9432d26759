import { test } from "uvu";
import * as assert from "uvu/assert";
import { createBacklog } from "../../../src/core/leader/backlog.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

const units = Array.from({ length: 60 }, (_, n) => `u${n}`);

function backlog() {
  const clock = createVirtualClock();
  const batches: (readonly string[])[] = [];
  return { clock, batches, add: createBacklog(clock, (batch) => batches.push(batch)) };
}

test("a long list is handled in batches, and a short list does not wait for it", async () => {
  const { clock, batches, add } = backlog();
  add(units);
  add(["urgent"]);
  assert.equal(batches, [units.slice(0, 25), ["urgent"]]);

  await clock.advance(0);
  assert.equal(batches.slice(2), [units.slice(25, 50), units.slice(50)]);
});

test("lists that arrive during a pass cause one more pass, for the units that it had handled", async () => {
  const { clock, batches, add } = backlog();
  for (let n = 0; n < 60; n++) add(units);
  await clock.advance(1_000);
  assert.equal(batches.flat(), [...units, ...units.slice(0, 25)]);

  add(units);
  assert.is(batches.flat().length, 110, "an idle backlog begins at once");
});

test.run();
