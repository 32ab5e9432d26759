import { test } from "uvu";
import * as assert from "uvu/assert";
import type { MachineController } from "../../../../src/core/leader/machines/controller.ts";
import { createMachineLease } from "../../../../src/core/leader/machines/lease.ts";
import { createRenewals } from "../../../../src/core/leader/machines/renewals.ts";
import { createHandover, pauseLeases } from "../../../../src/core/leader/members.ts";
import { defaultLease } from "../../../../src/core/lease/bound.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine } from "../link.ts";
import { testContext } from "../test-context.ts";

/** Machine m1 under a lease; `seen` is what was agreed on and what was sent, in order. */
function situation() {
  const cluster = testCluster("m1");
  const context = testContext(cluster);
  const seen: string[] = [];
  const { propose } = context;

  Object.assign(context, {
    propose: (command: Parameters<typeof propose>[0]) => {
      seen.push(command.kind);
      return propose(command);
    },
  });

  const { link } = fakeMachine("m1");
  const answers: (() => void)[] = [];
  Object.assign(link, {
    reading: { machineCs: 5_000, receivedAtMs: 0 },
    renew: (deadlineCs: number) => {
      seen.push(`renew ${deadlineCs}`);
      return new Promise<string>((resolve) => answers.push(() => resolve("ok")));
    },
  });

  const lease = createMachineLease("m1", context);
  lease.use(link);

  const answer = () => answers.splice(0).forEach((each) => void each());
  context.controllers.set("m1", { lease } as MachineController);
  return { cluster, context, lease, seen, answer };
}

const soon = () => new Promise(setImmediate);

test("the duration is agreed on before a machine is told, and the anchor is older than both", async () => {
  const { cluster, context, lease, seen, answer } = situation();
  await context.clock.advance(1_000);

  const paused = pauseLeases(context, 60_000);
  await soon();
  assert.equal(seen, ["pause", "renew 11000"]);
  assert.equal(cluster.state.machines.get("m1")?.granted, { termMs: 60_000, epoch: 2, isForeign: false });
  assert.ok((lease.sentUntilMs() ?? 0) >= 60_000);

  answer();
  assert.is(await paused, 1);
});

test("a renewal that is unanswered is waited for", async () => {
  const { context, lease, seen, answer } = situation();
  void lease.prepare()?.();

  const paused = pauseLeases(context, 60_000);
  await soon();
  assert.equal(seen, [`renew ${5_000 + defaultLease.ttlMs / 10}`]);

  answer();
  await soon();
  answer();
  assert.is(await paused, 1);
  assert.equal(seen, [`renew ${5_000 + defaultLease.ttlMs / 10}`, "pause", "renew 11000"]);
});

test("leadership is handed over under long leases, and renewals go on where that fails", async () => {
  const { context, seen, answer } = situation();
  const renewals = createRenewals(context);

  const consensus = {
    transferLeadership: async () => {
      seen.push("transfer");
      await context.clock.advance(context.clock.now() + defaultLease.ttlMs);
      throw new Error("nobody takes it");
    },
  };

  const handing = createHandover(context, consensus, renewals).handOver("b");
  await soon();
  assert.equal(seen, ["pause", "renew 6000"]);

  answer();
  await handing.then(assert.unreachable, () => {});
  assert.equal(seen, ["pause", "renew 6000", "transfer"], "no renewal makes the lease shorter meanwhile");

  await context.clock.advance(context.clock.now() + 300);
  assert.is(seen.at(-1), `renew ${5_000 + defaultLease.ttlMs / 10}`);
});

test("nothing is agreed on where nothing is renewed", async () => {
  const { context, lease, seen } = situation();
  lease.use(undefined);
  assert.is(await pauseLeases(context, 60_000), 0);
  assert.equal(seen, []);
});

test.run();
