import { test } from "uvu";
import * as assert from "uvu/assert";
import { withSystemState } from "../../../../src/core/machine/systemd/shutdown.ts";
import { leading } from "../leading.ts";
import { holdStop } from "../link.ts";

const unit = "db.service";

async function shutDown(prepare) {
  const cluster = await leading("m1", "m2");
  await cluster.start({ [unit]: "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n" });

  const { m1 } = cluster.machines;
  const prepared = prepare(m1);
  await cluster.leader.propose({ kind: "drain", machine: "m1", bootId: "boot-of-m1" });
  return { ...cluster, m1, prepared, isAllowed: () => m1.done.includes("allow shutdown") };
}

test("a shutdown waits as long as a service is stopping", async () => {
  const { m1, pass, prepared: endStop, isAllowed, home } = await shutDown((m1) => holdStop(m1, unit));
  m1.become(unit, "deactivating");
  await pass(300_000);
  assert.not(isAllowed());

  endStop();
  await pass(1_000);
  assert.ok(isAllowed());
  assert.is(home(unit), "m2");
});

test("a shutdown does not wait long for a unit that cannot stop, which stays placed", async () => {
  const { pass, isAllowed, home } = await shutDown((m1) => m1.unkillable.add(unit));
  await pass(9_000);
  assert.not(isAllowed());

  await pass(2_000);
  assert.ok(isAllowed());
  assert.is(home(unit), "m1");
});

test("systemd's state counts when logind announces nothing, or is gone", async () => {
  let [isStopping, jobChanged, logindChanged] = [false, () => {}, (_) => {}];
  const shutdown = withSystemState(
    {
      isLeaving: async () => false,
      onShutdown: (listener) => (logindChanged = listener),
      allowShutdown: () => {},
    },
    { isStopping: async () => isStopping, onShutdownJob: (listener) => (jobChanged = listener) },
  );

  const reports = [];
  shutdown.onShutdown((isComing) => reports.push(isComing));

  for (const [state, signal] of [
    [false, jobChanged],
    [true, jobChanged],
    [true, logindChanged],
    [false, jobChanged],
  ]) {
    isStopping = state;
    signal(false);
    await new Promise(setImmediate);
    assert.is(await shutdown.isLeaving(), state);
  }

  assert.equal(reports, [true, true, false]);
});

test.run();
