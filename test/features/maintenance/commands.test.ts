import { test } from "uvu";
import * as assert from "uvu/assert";
import { waitUntilEmpty } from "../../../src/features/maintenance/commands/machine.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";

/** Drains a machine whose last service has left it, and needs `startMs` to start on the next machine. */
async function drain(startMs, timeoutMs) {
  const clock = createVirtualClock();

  const machines = async () => {
    const progress = { left: 0, moving: clock.now() < startMs ? "db.service" : null, stuck: [] };
    return { machines: [{ id: "m1", address: "192.0.2.1", name: "m1", drain: progress }] };
  };

  const ended = waitUntilEmpty({ clock, client: { machines } }, "m1", { timeout: timeoutMs / 1000 }).then(
    () => clock.now(),
    String,
  );

  await new Promise(setImmediate);
  await clock.advance(60_000);
  return ended;
}

test("a drain ends only when the last service runs on its new machine", async () => {
  assert.ok((await drain(20_000, 30_000)) >= 20_000);
});

test("a timeout names the service that is still starting", async () => {
  assert.match(await drain(20_000, 10_000), /db\.service has left machine m1.* has not started/);
});

test("the default timeout does not end a drain during a long preparatory snapshot", async () => {
  const clock = createVirtualClock();
  const preparing = { left: 1, moving: "db.service", step: "taking a snapshot", stuck: [] };

  const machines = async () => ({
    machines: [{ id: "m1", drain: clock.now() < 400_000 ? preparing : { left: 0, moving: null } }],
  });

  const ended = waitUntilEmpty({ clock, client: { machines } }, "m1", {}).then(() => "drained", String);
  await new Promise(setImmediate);
  await clock.advance(401_000);
  assert.is(await ended, "drained");
});

test.run();
