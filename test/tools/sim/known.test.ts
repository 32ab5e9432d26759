import { test } from "uvu";
import * as assert from "uvu/assert";
import { createVirtualClock } from "./clock.ts";
import { catchMutant } from "./known.ts";
import { overBudget } from "./outcome.ts";

const expected = "a01: db-1.service pulls the lease in by itself";

/** `mutated` has the violations of the seeds 0, 1, ... */
const verdict = (mutated: string[][], unchanged: string[] = []) =>
  catchMutant("binds-to", mutated.keys(), async ({ seed, mutant }) => ({
    violations: mutant ? mutated[seed] : unchanged,
  }));

test("only the expected violation catches a mutant", async () => {
  assert.equal(await verdict([[], ["nobody leads"], [expected]]), { seed: 2 });
  assert.match((await verdict([[], ["nobody leads"]])).problem, /no seed causes/);
});

test("a TypeError or a livelock fails the mutant, even beside the expected violation", async () => {
  for (const defect of ["a01: to.start is not a function", overBudget]) {
    assert.match((await verdict([[expected, defect], [expected]])).problem, defect);
  }
});

test("a seed that also fails without the mutant is reported", async () => {
  assert.match((await verdict([[expected]], [expected])).problem, /without the mutant/);
});

test("the clock runs no event beyond its budget", async () => {
  const clock = createVirtualClock(50);
  const spin = () => clock.after(0.001, spin);
  spin();
  await clock.advance(1_000);
  assert.is(clock.events(), 50);
});

test.run();
