import { test } from "uvu";
import * as assert from "uvu/assert";
import { followChanges } from "../../../src/core/leader/follow-changes.ts";
import type { MachineController } from "../../../src/core/leader/machines/controller.ts";
import type { Placer } from "../../../src/core/leader/placer.ts";
import type { Watchers } from "../../../src/core/leader/watchers.ts";
import type { ObservedUnits } from "../../../src/core/reconcile/observed-units.ts";
import { testCluster } from "../cluster/state.ts";
import { testContext } from "./test-context.ts";

/** Machine m1 is to go; `there` are the units that it shows, undefined while it is away. */
async function removal() {
  const cluster = testCluster("m1", "m2");
  const context = testContext(cluster);
  await context.propose({ kind: "remove-machine", machine: "m1" });

  const seen: { there: string[] | undefined } = { there: undefined };
  const observedUnits = () => seen.there && ({ units: () => seen.there } as unknown as ObservedUnits);
  const removeFiles = () => undefined;

  context.controllers.set("m1", {
    machine: "m1",
    removeFiles,
    get units() {
      return observedUnits();
    },
  } as unknown as MachineController);

  const follower = followChanges({
    context,
    placer: {} as Placer,
    watchers: {} as Watchers,
    syncMachines: () => {},
  });

  const isKnown = async () => {
    follower.finishDepartures();
    await new Promise(setImmediate);
    return cluster.state.machines.has("m1");
  };

  return { context, seen, isKnown };
}

test("a machine that is to go is cleaned first, also when it is just away for a moment", async () => {
  const { seen, isKnown } = await removal();
  assert.ok(await isKnown());

  seen.there = ["everywhere.service"];
  assert.ok(await isKnown());

  seen.there = [];
  assert.not(await isKnown());
});

test("one that is lost is not waited for", async () => {
  const { context, isKnown } = await removal();
  await context.propose({ kind: "suspect", machine: "m1", reason: "silence" });
  assert.ok(await isKnown());

  await context.propose({
    kind: "lose",
    held: { machine: "m1", bootId: "boot-of-m1", units: [] },
    proof: { kind: "operator", machine: "m1", bootId: "boot-of-m1", operator: "ann", earlyMs: 0 },
  });

  assert.not(await isKnown());
});

test.run();
