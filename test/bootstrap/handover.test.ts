import { test } from "uvu";
import * as assert from "uvu/assert";
import { handOver, untilQuorum } from "../../src/bootstrap/handover.ts";
import { createReport } from "../../src/bootstrap/run.ts";
import { warnIfUnstable } from "../../src/bootstrap/stability.ts";
import { FlotillaError } from "../../src/util/error.ts";

/** Members a, b and c, of which a leads, and one machine that is ready after `readyS` of virtual time. */
function scene({
  readyS = 0,
  statusReason = "",
  patienceMs = 10_000,
  failing = "",
  isLate = false,
  b = {},
  machine = {},
  events = [],
} = {}) {
  let [nowMs, leader] = [0, "a"];
  const transfers: string[] = [];

  const after = (ms, run) => {
    nowMs += ms;
    run();
  };

  const clock = { now: () => nowMs, wall: Date.now, after };
  const run = { clock, patienceMs, signal: new AbortController().signal, report: createReport(() => {}, 0) };

  const members = () =>
    [{ id: "a" }, { id: "b", ...b }, { id: "c" }].map((one) => ({
      status: "up",
      isVoter: true,
      certificateEnds: null,
      role: one.id === leader ? "leader" : "follower",
      ...one,
    }));

  const client = {
    units: async () => ({ units: [] }),
    machines: async () => ({
      machines: [
        { id: "m1", status: nowMs >= readyS * 1000 ? "ready" : "suspect", statusReason, ...machine },
      ],
    }),
    call: async (route, request) => {
      if (route.startsWith("GET")) return { members: members(), events };

      const { id } = request.path;
      transfers.push(id);
      if (!failing.includes(id) || isLate) leader = id;
      if (failing.includes(id)) throw new FlotillaError("transfer-failed", "too slow");
    },
  };

  return {
    handOver: () =>
      handOver(run, { client, ready: new Set(["m1"]) }, "a", members().slice(1)).then(
        () => transfers.join(),
        ({ code }) => `${transfers} ${code}`,
      ),
    warning: () => warnIfUnstable(run, client).then(() => run.report.warnings[0]?.message),
  };
}

test("a slow handover causes no second one, and gets more time with a long lease", async () => {
  for (const statusReason of [
    "",
    "not ready after 8 s",
    "no response for 800 ms",
    "opening exec: timed out after 5000 ms",
  ]) {
    assert.is(await scene({ readyS: 50, statusReason }).handOver(), "b timed-out");
  }

  assert.is(await scene({ readyS: 50, patienceMs: 20_000 }).handOver(), "b");
  assert.is(await scene({ failing: "b", isLate: true }).handOver(), "b");
});

test("the former leader returns if a machine refuses its successor", async () => {
  assert.is(
    await scene({ readyS: 50, statusReason: "the machine rejected the SSH key" }).handOver(),
    "b,a timed-out",
  );
});

test("a member that cannot log in or does not take over is passed over", async () => {
  assert.is(await scene({ b: { loginFailures: { m1: "rejected" } } }).handOver(), "c");
  assert.is(await scene({ failing: "b" }).handOver(), "b,c");
  assert.is(await scene({ failing: "bc" }).handOver(), "b,c transfer-failed");
});

test("a member is not restarted if the quorum would depend on members that have failed", async () => {
  const restart = (names: string, failed: string) => {
    const run = { clock: { now: () => 0 }, report: createReport(() => {}, 0) };
    for (const name of failed) run.report.fail(name, { message: "timed out" });

    const members = [...names].map((name) => ({ id: `${name}.1`, isVoter: true, status: "up" }));
    return untilQuorum(run, { client: { call: async () => ({ members }) } }, "a.1").then(
      () => "allowed",
      ({ message }) => message,
    );
  };

  assert.match(await restart("abc", "bc"), "would depend on b, c");
  assert.match(await restart("abc", "c"), "would depend on c");
  assert.is(await restart("abc", "w"), "allowed");
  assert.is(await restart("abcde", "c"), "allowed");
});

test("an upgrade warns of present and recent instability", async () => {
  const suspected = (minutes) => ({ events: [{ kind: "suspect", at: Date.now() - minutes * 60_000 }] });
  assert.is(await scene(suspected(60)).warning(), undefined);
  assert.match(await scene(suspected(3)).warning(), "lost contact with a machine once");
  assert.match(await scene({ b: { status: "down" } }).warning(), "member b is down");

  const lateRenewal = { afterMs: 1_900, ttlMs: 2_400, suggestedTtlMs: 6_000 };
  assert.match(
    await scene({ machine: { lateRenewal } }).warning(),
    "the lease of m1 was renewed late, after 1.9 s of 2.4 s: if the cluster is slow, run flotillactl lease --ttl 6000",
  );
});

test.run();
