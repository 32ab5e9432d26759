import "../../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createFirstRound } from "../../../../src/core/leader/machines/first-round.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

const NEVER = 100_000;
const everyTenth = (count) => Array.from({ length: count }, (_, index) => 100 * (index + 1));

/** When the round ends if one machine is renewed at each of these times. */
async function endOf(timesMs, limitMs = 600) {
  const clock = createVirtualClock();
  const round = createFirstRound(clock, timesMs.map(String), limitMs);
  const end = round.over.then(() => clock.now());
  for (const ms of timesMs) clock.after(ms, () => round.done(String(ms)));
  await clock.advance(NEVER);

  return end;
}

test("it ends with the last renewal, or at the limit if a machine does not answer", async () => {
  assert.is(await endOf([50, 100]), 100);
  assert.is(await endOf([50, 100, NEVER]), 600);
});

test("it continues while further machines are renewed", async () => {
  assert.is(await endOf(everyTenth(15)), 1_500);
  assert.is(await endOf([...everyTenth(15), NEVER]), 1_800);
});

test("it ends before the machines that wait for it become suspect", async () => {
  assert.is(await endOf(everyTenth(100)), 4_000);
  assert.is(await endOf([50, NEVER], 15_000), 4_000);
});

test.run();
