import { test } from "uvu";
import * as assert from "uvu/assert";
import { silentLog } from "../../../src/log.ts";
import { createLifetime } from "../../../src/machine/ssh/lifetime.ts";
import { createLogins } from "../../../src/machine/ssh/logins.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

const targets = ["192.0.2.1", "192.0.2.2"].map((address) => ({
  ...{ address, port: 22, user: "root" },
  hostKey: "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIPtXt+qV3ilp7XfKzFlPdU3PUZTgJjNVyZ9GCsNLtBOv",
}));
const [first, second] = targets;

/** Machines that let in whoever comes, but for those in `shut`. */
function logins() {
  const clock = createVirtualClock();
  const tries = [];
  const shut = new Set();
  const connect = async ({ target: { address } }) => {
    tries.push(address);
    if (shut.has(address)) throw new Error("it does not answer");
    return { at: address, life: createLifetime() };
  };
  const identity = { kind: "agent", socket: "" };
  const pass = async (ms) => {
    await new Promise(setImmediate); // What was just begun has to set its timers first.
    await clock.advance(clock.now() + ms);
  };
  return { pass, tries, shut, logins: createLogins({ identity, clock, log: silentLog }, connect) };
}

test("a login stands at every machine, is handed over once, and replaced", async () => {
  const { pass, tries, logins: all } = logins();
  all.keep(targets);
  await pass(1_000);
  assert.equal(tries, ["192.0.2.1", "192.0.2.2"]);
  assert.is(all.take(first)?.at, "192.0.2.1");
  assert.is(all.take(first), undefined);
  await pass(60_000);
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

test.run();
