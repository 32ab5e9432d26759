import { test } from "uvu";
import * as assert from "uvu/assert";
import { createBudget } from "../../../../src/core/machine/ssh/budget.ts";
import { createLifetime } from "../../../../src/core/machine/ssh/lifetime.ts";
import { createLogins } from "../../../../src/core/machine/ssh/logins.ts";
import { FlotillaError } from "../../../../src/util/error.ts";
import { silentLog } from "../../../../src/util/log.ts";
import { createVirtualClock } from "../../../tools/sim/clock.ts";

const targets = ["192.0.2.1", "192.0.2.2"].map((address) => ({
  ...{ id: address, status: "up", address, port: 22, user: "root" },
  hostKey: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPtXt+qV3ilp7XfKzFlPdU3PUZTgJjNVyZ9GCsNLtBOv",
}));

const [first, second] = targets;

/** Machines that let in whoever comes, but for those in `shut`. */
function logins(failure = new Error("it does not answer")) {
  const clock = createVirtualClock();
  const tries = [];
  const shut = new Set();

  const connect = async ({ target: { address } }) => {
    tries.push(address);
    if (shut.has(address)) throw failure;
    return { at: address, life: createLifetime() };
  };

  const identity = { kind: "agent", socket: "" };

  const pass = async (ms) => {
    await new Promise(setImmediate); // What was just begun has to set its timers first.
    await clock.advance(clock.now() + ms);
  };

  const member = { hasLeader: true };
  const options = { identity, clock, budget: createBudget(clock), log: silentLog };
  const all = createLogins({ ...options, hasLeader: () => member.hasLeader }, connect);
  return { pass, tries, shut, member, logins: all };
}

test("a login stands at every machine, is handed over once, and replaced", async () => {
  const { pass, tries, logins: all } = logins();
  all.keep(targets);
  await pass(1_000);
  assert.equal(tries, ["192.0.2.1", "192.0.2.2"]);
  assert.is(all.take(first)?.at, "192.0.2.1");
  assert.is(all.take(first), undefined);

  await pass(50_000);
  assert.equal(tries, ["192.0.2.1", "192.0.2.2", "192.0.2.1"]);
});

test("a login that ended is made again; one that failed only after a while", async () => {
  const { pass, tries, shut, logins: all } = logins();
  shut.add("192.0.2.2");
  all.keep(targets);
  await pass(10_000);
  assert.equal(tries, ["192.0.2.1", "192.0.2.2"]);

  await pass(10_000);
  assert.equal(tries, ["192.0.2.1", "192.0.2.2", "192.0.2.2"]);

  const lost = all.take(first);
  all.keep(targets);
  await pass(1_000);
  assert.is.not(all.take(first), lost);
});

test("a machine that is removed, or shows another key, is left", async () => {
  const { pass, logins: all } = logins();
  all.keep(targets);
  await pass(1_000);
  all.keep([{ ...first, hostKey: "ssh-ed25519 AAAA" }]);
  assert.is(all.take(first), undefined);
  assert.is(all.take(second), undefined);
});

test("logins are renewed; a repeated failure is reported until it is repaired, and the old login is kept", async () => {
  const { pass, shut, logins: all } = logins();
  all.keep(targets);
  await pass(1_000);
  shut.add(first.address);
  await pass(65_000);
  assert.equal(all.failures(), {});

  await pass(15_000);
  assert.equal(all.failures(), { [first.id]: "it does not answer" });

  const old = all.take(first);
  assert.ok(old && !old.life.reason);

  shut.clear();
  await pass(17_000);
  assert.equal(all.failures(), {});
});

test("failures during an outage of the machine, or of this member, are not reported", async () => {
  const { pass, shut, member, logins: all } = logins();
  shut.add(first.address);
  all.keep([first]);
  await pass(20_000);
  assert.ok(all.failures()[first.id]);

  all.keep([{ ...first, status: "lost" }]);
  await pass(40_000);
  all.keep([first]);
  assert.equal(all.failures(), {});

  member.hasLeader = false;
  await pass(40_000);
  assert.equal(all.failures(), {});
});

test("a hundred machines get a login each in five minutes", async () => {
  const { pass, tries, logins: all } = logins();
  all.keep(Array.from({ length: 100 }, (_, i) => ({ ...first, id: `${i}`, address: `192.0.2.${i}` })));
  await pass(590_000);
  assert.is(tries.length, 200);
});

test("a machine that is up again gets its login without the delay of earlier failures", async () => {
  for (const outageMs of [150_000, 160_000, 170_000, 180_000]) {
    const { pass, shut, logins: all } = logins(new FlotillaError("machine-unreachable", "ECONNREFUSED"));
    shut.add(first.address);
    all.keep([{ ...first, status: "lost" }]);
    await pass(outageMs);
    shut.clear();
    all.keep([first]);
    await pass(1_000);
    assert.ok(all.take(first), `after ${outageMs} ms`);
  }
});

test("a login with sudo, which logs more, is replaced less often", async () => {
  const { pass, tries, logins: all } = logins();
  all.keep([first, { ...second, user: "ops" }]);
  await pass(330_000);

  assert.equal(
    targets.map(({ address }) => tries.filter((one) => one === address).length),
    [6, 2],
  );
});

test.run();
