import "../../../features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  isCrashLoop,
  type ShortRun,
  steadyMs,
  withRun,
} from "../../../../src/features/health/controller/crashes.ts";

const second = 1_000;
const minute = 60 * second;

/** What is made of runs of that length, with so much time between them. */
function rowOf(lengthsMs: readonly number[], waitMs: number): readonly ShortRun[] {
  let nowMs = 0;
  return lengthsMs.reduce<readonly ShortRun[]>((row, lengthMs) => {
    const fromMs = nowMs + waitMs;
    nowMs = fromMs + lengthMs;
    return withRun(row, { fromMs, toMs: nowMs });
  }, []);
}

const cases: readonly (readonly [what: string, lengthsMs: number[], waitMs: number, isFailing: boolean])[] = [
  ["dies every 2 s", Array(5).fill(2 * second), 100, true],
  ["dies at once, with RestartSec=30", Array(5).fill(200), 30 * second, true],
  ["dies at once, with RestartSec=1h", Array(5).fill(200), 60 * minute, true],
  ["waits for a database for 2 min each time", Array(5).fill(2 * minute), 100, true],
  ["has died four times", Array(4).fill(second), 100, false],
  ["ends once a day", Array(30).fill(24 * 60 * minute), 100, false],
  ["ran well before it died again", [second, second, second, second, 6 * minute, second], 100, false],
  ["died once, 4 min after its repair", [second, second, second, second, 4 * minute], 100, false],
  [
    "dies after 4 min and at once, in turn",
    Array(3)
      .fill([second, 4 * minute])
      .flat(),
    100,
    true,
  ],
];

for (const [what, lengthsMs, waitMs, isFailing] of cases) {
  test(`a service that ${what} ${isFailing ? "keeps" : "does not keep"} ending`, () => {
    assert.is(isCrashLoop(rowOf(lengthsMs, waitMs)), isFailing);
  });
}

test("what kept ending is steady once it has run for longer than all of that", () => {
  assert.is(steadyMs(rowOf(Array(5).fill(4 * second), 100)), 20 * second);
  assert.is(steadyMs(rowOf(Array(5).fill(100), 100)), 10 * second);
  assert.is(steadyMs(rowOf(Array(5).fill(2 * minute), 100)), 5 * minute);
  assert.is(steadyMs(rowOf([second], 100)), 5 * minute);
});

test.run();
