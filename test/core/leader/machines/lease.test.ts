import { test } from "uvu";
import * as assert from "uvu/assert";
import { createMachineLease } from "../../../../src/core/leader/machines/lease.ts";
import { deadlineFor, defaultLease, leaseEndsBy } from "../../../../src/core/lease/bound.ts";
import type { MachineLink } from "../../../../src/core/machine/link.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine } from "../link.ts";
import { testContext } from "../test-context.ts";

/** m1's lease over a link that answers when the test says so. */
function situation() {
  const context = testContext(testCluster("m1"));
  const { link } = fakeMachine("m1");
  const sent: number[] = [];
  const answers: (() => void)[] = [];
  const reading = { machineCs: 500, receivedAtMs: 0 };

  const machine: MachineLink = {
    ...link,
    reading,
    renew: (deadlineCs) => {
      sent.push(deadlineCs);
      return new Promise((resolve) => answers.push(() => resolve("ok")));
    },
  };

  const lease = createMachineLease("m1", context);
  lease.use(machine);

  const answer = async (): Promise<void> => {
    Object.assign(reading, { machineCs: 500 + context.clock.now() / 10, receivedAtMs: context.clock.now() });
    answers.shift()?.();
    await new Promise(setImmediate);
  };

  return { context, lease, sent, reading, answer };
}

test("however late a renewal is sent, it ends a TTL after the machine's last answer", async () => {
  const { context, lease, sent, reading, answer } = situation();
  for (const untilMs of [200, 700]) {
    const send = lease.prepare();
    await context.clock.advance(untilMs);
    void send?.();
    assert.is(sent.at(-1), deadlineFor(reading, defaultLease.ttlMs));

    const errors = { machinePpm: 1500, memberPpm: 1500 };
    assert.is(lease.sentUntilMs(), leaseEndsBy(reading, defaultLease.ttlMs, errors));
    await answer();
  }
});

test("a machine that does not answer is sent nothing more, and its bound stands still", async () => {
  const { context, lease, sent } = situation();
  void lease.prepare()?.();

  const untilMs = lease.sentUntilMs();
  await context.clock.advance(500);
  assert.is(lease.prepare(), undefined);
  assert.is(sent.length, 1);
  assert.is(lease.sentUntilMs(), untilMs);
});

test("a renewal that was late because the public address has changed is not reported", async () => {
  const reportsAfterGap = async (publicAddress) => {
    const { context, lease, answer } = situation();
    const { machines } = context.view.state;

    const renewAt = async (ms) => {
      await context.clock.advance(ms);
      void lease.prepare()?.();
      await answer();
    };

    await renewAt(100);
    machines.set("m1", { ...machines.get("m1"), publicAddress });
    await renewAt(0.8 * defaultLease.ttlMs);
    return lease.lateRenewal() !== undefined;
  };

  assert.is(await reportsAfterGap(undefined), true);
  assert.is(await reportsAfterGap("192.0.2.60"), false);
});

test.run();
