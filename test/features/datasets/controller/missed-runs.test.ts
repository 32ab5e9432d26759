import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Run } from "../../../../src/core/machine/systemd/unit-state.ts";
import { createObservedUnits } from "../../../../src/core/reconcile/observed-units.ts";
import { noteMissedRuns } from "../../../../src/features/datasets/scripts/data-marks.ts";
import { systemClock } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { testCluster } from "../../../core/cluster/state.ts";
import { testContext } from "../../../core/leader/test-context.ts";

const by = "save.service";
const clock = { ...systemClock, now: () => 21_000 };

/** What is known of the unit that saves, after a machine that had it in this state was connected. */
async function after(active: string, lastRun: () => Promise<Run | undefined>) {
  const cluster = testCluster("m1");
  cluster.submit({ [by]: "[X-Flotilla]\nBackup=app.service\n", "other.service": "" });

  const observedUnits = createObservedUnits(clock, () => ({ machineCs: 900, receivedAtMs: 20_000 }));
  for (const name of [by, "other.service"]) {
    observedUnits.note(name, { text: "" });
    observedUnits.noteState({ name, load: "loaded", active, sub: "dead" });
  }

  const observed: string[] = [];
  const context = testContext(cluster, { observed: (units) => observed.push(...units) });
  await noteMissedRuns(context, { lastRun }, observedUnits);

  return {
    run: observedUnits.of(by).state?.run,
    other: observedUnits.of("other.service").state?.run,
    observed,
  };
}

test("a run that ended while nobody was connected is found, of units that save others alone", async () => {
  // It began 6 s ago, whatever its date says.
  const run = { startedAtMs: 7, startedUptimeMs: 4_000, isGood: true };
  const found = { run: { ...run, isPast: true, beganMs: 15_000 }, other: undefined, observed: [by] };
  assert.equal(await after("inactive", async () => run), found);
});

test("nothing is made up where systemd knows nothing, where it runs, or where nobody answers", async () => {
  const nothing = { run: undefined, other: undefined, observed: [] };
  assert.equal(await after("inactive", async () => undefined), nothing);
  assert.equal(await after("activating", async () => ({ startedAtMs: 7, isGood: true })), nothing);

  const fail = () => Promise.reject(new FlotillaError("closed", "closed"));
  assert.equal(await after("inactive", fail), nothing);
});

test.run();
