import { test } from "uvu";
import * as assert from "uvu/assert";
import { MessageType } from "../../../src/core/raft/engine.ts";
import { trackFormerLeaders } from "../../../src/core/raft/former-leaders.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

/** What a candidate concludes from one vote. Each member is given by the time at which its previous process ended. */
function confirmedUntil(candidateEndedBy: number | undefined, voterEndedBy: number | undefined, term = 5) {
  const clock = createVirtualClock();
  const candidate = trackFormerLeaders(clock, candidateEndedBy);
  const vote = { type: MessageType.MsgVoteResp, from: "voter", term };
  trackFormerLeaders(clock, voterEndedBy).sending(vote);
  candidate.received(vote);

  return candidate.confirmedUntil(5);
}

test("the former leaders ended with the member that was the last to confirm one", () => {
  assert.is(confirmedUntil(1_000, 61_000), 61_000);
  assert.is(confirmedUntil(61_000, 1_000), 61_000);
});

test("the time is unknown if one member does not know its own", () => {
  assert.is(confirmedUntil(1_000, undefined), undefined);
  assert.is(confirmedUntil(undefined, 1_000), undefined);
});

test("a vote of an earlier term does not count", () => {
  assert.is(confirmedUntil(1_000, 61_000, 4), 1_000);
});

test.run();
