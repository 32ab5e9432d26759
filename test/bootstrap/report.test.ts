import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReport } from "../../src/bootstrap/run.ts";

test("a warning that is found again is said once, and of each machine", () => {
  const said: string[] = [];
  const report = createReport((line) => said.push(line), 2);
  for (const about of ["m1", "m2", "m1"]) report.warn(about, { message: "slow", hint: "wait" });
  assert.equal(said, ["m1  Warning: slow", "m1           wait", "m2  Warning: slow", "m2           wait"]);
  assert.is(report.warnings.length, 2);
});

test.run();
