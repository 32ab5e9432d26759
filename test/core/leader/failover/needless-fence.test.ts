import { test } from "uvu";
import * as assert from "uvu/assert";
import { findNeedlessFence } from "../../../../src/core/leader/decisions/needless-fence.ts";
import { defaultLease } from "../../../../src/core/lease/bound.ts";
import { LEASE_EXPIRED } from "../../../../src/core/reconcile/plan.ts";

const suspect = { kind: "suspect" };
const failover = { kind: "released", proof: { kind: "lease-bound" } };
const restart = { kind: "restarted", reason: LEASE_EXPIRED };
const up = (at: number, hasRebooted = false) => ({ kind: "machine-up", at, hasRebooted });

function suggestion(history, wallMs = 100_000) {
  const events = history.map((event) => ({ machine: "m1", at: 0, ...event }));
  return findNeedlessFence(
    { events, placements: new Map([["delayed", { delayS: 22 }]]), lease: defaultLease },
    "m1",
    wallMs,
  )?.suggestedTtlMs;
}

test("a fence of a machine that returns suggests a lease that covers its absence", () => {
  assert.is(suggestion([suspect, up(2_000), restart]), 9_000);
  assert.is(suggestion([restart]), 9_000);
  assert.is(suggestion([suspect, failover, up(10_000), suspect, up(2_000), restart]), 16_000);
});

test("a failure, a long outage, and an interruption that stopped nothing suggest none", () => {
  assert.is(suggestion([suspect, failover]), undefined);
  assert.is(suggestion([suspect, failover, up(10_000, true)]), undefined);
  assert.is(suggestion([suspect, failover, up(60_000)]), undefined);
  assert.is(suggestion([suspect, up(1_000), { ...restart, reason: "unhealthy" }]), undefined);
  assert.is(suggestion([{ ...restart, machine: "m2" }]), undefined);
});

test("without a suspicion, the time of the fence tells a short loss of quorum from an outage", () => {
  assert.is(suggestion([{ ...restart, fencedAt: 0, at: 10_000 }]), 16_000);
  assert.is(suggestion([{ ...restart, fencedAt: 0, at: 90_000 }]), undefined);
  assert.is(suggestion([{ ...restart, fencedAt: 0, at: 10_000, unit: "delayed" }]), undefined);
});

test("the suggestion ends after a day, or with another lease", () => {
  assert.is(suggestion([restart], 25 * 3_600_000), undefined);
  assert.is(suggestion([restart, { kind: "lease", machine: undefined }]), undefined);
});

test.run();
