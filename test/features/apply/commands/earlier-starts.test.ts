import { test } from "uvu";
import * as assert from "uvu/assert";
import { patienceFor } from "../../../../src/features/apply/commands/earlier-starts.ts";

const NOW_MS = 1_800_000_000_000;
const startingFor = (ms) => ({ observed: [{ since: new Date(NOW_MS - ms).toISOString() }] });

test("a recent start gets the rest of the timeout, and an old or undated one gets 30 s", () => {
  assert.is(patienceFor([startingFor(86_400_000), startingFor(10_000)], 300_000, NOW_MS), 290_000);
  assert.is(patienceFor([startingFor(86_400_000), { observed: [{}] }], 300_000, NOW_MS), 30_000);
});

test("the timeout is never exceeded, even if the machine's clock is ahead", () => {
  assert.is(patienceFor([startingFor(-3_600_000)], 300_000, NOW_MS), 300_000);
  assert.is(patienceFor([startingFor(86_400_000)], 12_000, NOW_MS), 12_000);
});

test.run();
