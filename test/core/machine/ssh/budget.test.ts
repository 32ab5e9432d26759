import { test } from "uvu";
import * as assert from "uvu/assert";
import {
  createBudget,
  noFailures,
  oneMore,
  reconnectDelayMs,
} from "../../../../src/core/machine/ssh/budget.ts";
import { sleep } from "../../../../src/util/clock.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { createRandom, createVirtualClock } from "../../../tools/sim/clock.ts";

const to = { address: "192.0.2.1", port: 22 };
const unpaced = { attempt: (_to, work) => work(), probe: (_to, work) => work() };

/** iptables' `recent` module as ufw uses it: every connection is recorded, and a rejected one again. */
function rateLimit(hits, windowMs) {
  const seen = [];
  return (nowMs) => {
    seen.push(nowMs);
    const isRejected = seen.filter((atMs) => nowMs - atMs <= windowMs).length >= hits;
    if (isRejected) seen.push(nowMs);
    return isRejected;
  };
}

/** A leader reconnects and probes as its controller does. Returns how long after the start of sshd it was logged in. */
async function reconnect({ offMs = 0, sshdMs, rejects = () => false, seed = 1, budgetOf = createBudget }) {
  const clock = createVirtualClock();
  const [budget, random] = [budgetOf(clock), createRandom(seed)];

  const probe = async () =>
    clock.now() < offMs ? "silence" : rejects(clock.now()) || clock.now() < sshdMs ? "packet" : "banner";

  const logIn = async () => {
    const result = await probe();
    const code = result === "silence" ? "EHOSTUNREACH" : "ECONNREFUSED";
    if (result !== "banner") throw new FlotillaError("machine-unreachable", `connect ${code}`);
  };

  const outcome = { lateMs: Number.POSITIVE_INFINITY, message: "" };
  clock.after(0, async () => {
    for (let failures = noFailures, probedMs = -5_000; ;) {
      try {
        await budget.attempt(to, logIn, 1);
        outcome.lateMs = clock.now() - sshdMs;
        return;
      } catch (error) {
        outcome.message = error.message;
        failures = oneMore(failures, error);
      }

      if (clock.now() - probedMs >= 5_000) {
        probedMs = clock.now();
        await budget.probe(to, probe);
      }

      await sleep(clock, reconnectDelayMs(failures, random()));
    }
  });

  await clock.advance(sshdMs + 300_000);
  return outcome;
}

test("a machine behind ufw's limit returns, and the message names rate limits", async () => {
  const without = await reconnect({ sshdMs: 5_000, rejects: rateLimit(6, 30_000), budgetOf: () => unpaced });
  assert.is(without.lateMs, Number.POSITIVE_INFINITY);

  for (let seed = 1; seed <= 20; seed++) {
    const { lateMs, message } = await reconnect({
      sshdMs: seed * 3_000,
      rejects: rateLimit(6, 30_000),
      seed,
    });
    assert.ok(lateMs < 55_000, `seed ${seed}: ${lateMs}`);
    assert.match(message, /ECONNREFUSED.*rate limit/);
  }
});

test("a machine behind a stricter limit returns later", async () => {
  assert.ok((await reconnect({ sshdMs: 5_000, rejects: rateLimit(4, 60_000) })).lateMs < 200_000);
});

test("without a limit, a machine that was off and boots returns as soon as without a budget", async () => {
  for (const offMs of [0, 10_000, 600_000]) {
    const boot = { offMs, sshdMs: offMs + 12_000 };
    assert.equal(await reconnect(boot), await reconnect({ ...boot, budgetOf: () => unpaced }));
  }
});

test("only a long series of probes is answered from memory, and never with silence", async () => {
  for (const [result, expected] of [
    ["banner", [0, 5, 10, 30, 50]],
    ["silence", [0, 5, 10, 15, 20, 25, 30, 35, 40, 45, 50, 55]],
  ]) {
    const clock = createVirtualClock();
    const budget = createBudget(clock);
    const real = [];

    for (let second = 0; second < 60; second += 5) {
      await clock.advance(second * 1_000);
      assert.is(await budget.probe(to, async () => real.push(second) && result), result);
    }

    assert.equal(real, expected);
  }
});

test("logins that can wait leave room for the leader's", async () => {
  const clock = createVirtualClock();
  const budget = createBudget(clock);
  for (let count = 0; count < 4; count++) {
    assert.ok(budget.hasSpare(to));
    await budget.attempt(to, async () => {});
  }

  assert.not.ok(budget.hasSpare(to));
  await clock.advance(31_000);
  assert.ok(budget.hasSpare(to));
});

test("earlier failures delay neither a new leader nor a leader that has just lost its connection", async () => {
  const clock = createVirtualClock();
  const budget = createBudget(clock);
  const refused = () => Promise.reject(new FlotillaError("machine-unreachable", "connect ECONNREFUSED"));

  const failUntilPaced = async (epoch) => {
    for (let second = 0; second < 20; second++) {
      await budget.attempt(to, refused, epoch).catch(() => {});
      await clock.advance(clock.now() + 1_000);
    }

    assert.match(await budget.attempt(to, async () => "in", epoch).catch(String), "slowed down");
  };

  // Prepared sessions before a takeover, then during that epoch; then the attempts of an earlier epoch.
  for (const [failed, leading] of [
    [undefined, 1],
    [undefined, 1],
    [2, 3],
  ]) {
    await failUntilPaced(failed);
    await budget.attempt(to, refused, leading).catch(() => {});
    assert.is(await budget.attempt(to, async () => "in", leading), "in");
  }
});

test("a burst of requests stays below sshd's MaxStartups, and delays neither a lease nor another machine", async () => {
  const budget = createBudget(createVirtualClock());
  const pending = [];
  const logIn = () => new Promise((resolve) => pending.push(resolve));

  const burst = Promise.all(Array.from({ length: 22 }, () => budget.attempt(to, logIn)));
  await new Promise(setImmediate);
  assert.is(pending.length, 5);

  assert.is(await budget.attempt(to, async () => "leader", 1), "leader");
  assert.is(await budget.attempt({ ...to, port: 2222 }, async () => "other"), "other");

  for (let ended = 0; ended < 22; ended++) {
    pending.shift()(ended);
    await new Promise(setImmediate);
    assert.is(pending.length, Math.min(5, 21 - ended));
  }

  assert.is((await burst).length, 22);
});

test.run();
