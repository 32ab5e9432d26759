import { test } from "uvu";
import * as assert from "uvu/assert";
import { limitPerTurn } from "../../src/util/concurrency.ts";

test("callers continue in order, a limited number in each turn of the event loop", async () => {
  const nextTurn = limitPerTurn(2);
  for (let round = 0; round < 2; round++) {
    const passed: number[] = [];
    for (let n = 0; n < 5; n++) void nextTurn().then(() => passed.push(n));

    const counts: number[] = [];
    for (let turn = 0; turn < 3; turn++) {
      await new Promise(setImmediate);
      counts.push(passed.length);
    }

    assert.equal(counts, [4, 5, 5]);
    assert.equal(passed, [0, 1, 2, 3, 4]);
  }
});

test.run();
