import { test } from "uvu";
import * as assert from "uvu/assert";
import { downtimeMs } from "./writer.ts";

test("every outage counts from the end of the fault, and slowness does not count", () => {
  const times = [0, 2_000, 2_200, 7_500, 8_300, 11_300];
  assert.is(downtimeMs(times, 7_200), 300 + 3_000);
  assert.is(downtimeMs(times, 11_300), 0);
});

test.run();
