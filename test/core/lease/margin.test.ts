import { test } from "uvu";
import * as assert from "uvu/assert";
import { isRelevant, suggestTtlMs, worstRenewal } from "../../../src/core/lease/margin.ts";

const renewal = (afterMs, atMs = 0) => ({ afterMs, ttlMs: 2_400, atMs });
const worstOf = (...renewals) => renewals.reduce(worstRenewal, undefined)?.afterMs;

test("the worst recent renewal counts, but no punctual one and no outage", () => {
  assert.is(worstOf(renewal(480), renewal(30_000)), undefined);
  assert.is(worstOf(renewal(1_500), renewal(2_000), renewal(1_600), renewal(480)), 2_000);
  assert.is(worstOf(renewal(2_000), renewal(1_600, 700_000)), 1_600);
});

test("the suggested TTL is a valid one, and setting it ends the report", () => {
  assert.equal([renewal(1_900), renewal(40_000)].map(suggestTtlMs), [6_000, 60_000]);
  assert.not.ok(isRelevant(renewal(1_900), 6_000, 0));
});

test.run();
