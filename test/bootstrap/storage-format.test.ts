import { test } from "uvu";
import * as assert from "uvu/assert";
import { createReport } from "../../src/bootstrap/run.ts";
import { awaitFormat } from "../../src/bootstrap/storage-format.ts";
import { introducedIn } from "../../src/core/format.ts";
import { pollingClock } from "./polling-clock.ts";

Object.assign(introducedIn, { later: 99 });

/** Waits for format 99, where m1 is listed and the member's release has format 98. Each poll takes 5 s. */
async function waitWith(formatAt, member = "m1.1") {
  const clock = pollingClock();
  const call = async (route) =>
    route === "GET /v1/version"
      ? { formats: { inForce: formatAt(clock.now()) } }
      : { members: [{ id: member, format: 98 }] };

  const pass = {
    client: { call },
    isFounded: true,
    file: { machines: [{ name: "m1" }] },
    report: createReport(() => {}, 0),
    clock,
    signal: new AbortController().signal,
    patienceMs: 0,
  };

  const isRaised = await awaitFormat(pass, "later", "not yet");
  return [isRaised, clock.now(), pass.report.warnings.map(({ message }) => message)];
}

test("it waits until the members have raised the format", async () => {
  assert.equal(await waitWith((ms) => (ms < 10_000 ? 98 : 99)), [true, 10_000, []]);
});

test("a format that stays causes a warning, at once if a member was left out", async () => {
  assert.equal(await waitWith(() => 98), [false, 60_000, ["not yet"]]);
  assert.equal(await waitWith(() => 98, "m2.1"), [false, 0, ["not yet"]]);
});

test("a cluster that does not answer is a failure", async () => {
  const error = await waitWith(() => assert.unreachable("no answer")).catch((error) => error);
  assert.is(error.code, "timed-out");
});

test.run();
