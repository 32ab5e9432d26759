import { test } from "uvu";
import * as assert from "uvu/assert";
import { clockErrorPpm, countedClockPpm, timesyncdSlewPpm } from "../../../src/core/lease/clock-error.ts";

test("timesyncd corrects the faster the more often it may ask", () => {
  assert.equal([16, 32, 63, 256, 2_048].map(timesyncdSlewPpm), [100_000, 50_000, 50_000, 6_250, 781.25]);
});

test("a clock counts for what an operator says of it, or for what its daemon does", () => {
  assert.is(clockErrorPpm(undefined, 50_000), 51_000);
  assert.is(clockErrorPpm(undefined, undefined), 100_000);
  assert.is(clockErrorPpm(20_000, 50_000), 20_000);
});

test("no word makes a clock better than any is, nor the bound infinite", () => {
  assert.is(clockErrorPpm(0, undefined), 1_500);
  assert.is(clockErrorPpm(5_000_000, undefined), 200_000);
});

test("what version 0.1.0 took for a good clock may be one under timesyncd", () => {
  assert.equal([500, 1_000, 1_500, 100_000].map(countedClockPpm), [500, 51_000, 1_500, 100_000]);

  // No clock is noted so any more.
  for (const word of [999, 1_000, 1_001]) assert.is.not(clockErrorPpm(word, undefined), 1_000);
});

test.run();
