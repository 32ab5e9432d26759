import { test } from "uvu";
import * as assert from "uvu/assert";
import type { Command } from "../../../../src/core/cluster/command.ts";
import { worded } from "../../../../src/core/cluster/events.ts";
import { createFencing, findSignOfLife } from "../../../../src/core/leader/fencing.ts";
import type { FenceAction, FenceDevice } from "../../../../src/core/lease/fence-device.ts";
import { standardLease } from "../../../../src/core/lease/tolerance.ts";
import type { ReachReport } from "../../../../src/core/machine/probes/ssh-port.ts";
import { testCluster } from "../../cluster/state.ts";
import { testContext } from "../test-context.ts";

const device: FenceDevice = {
  run: { kind: "agent", name: "fence_test" },
  settings: { plug: "m1" },
  secrets: {},
  delayMs: 0,
};

const silence = { b: { m1: "silence" }, c: { m1: "silence" } } as const;

/** m1 has a device and holds x.service; m2 could take that over. */
function situation(more: Partial<FenceDevice> = {}) {
  const cluster = testCluster("m1", "m2");
  const now = {
    isOn: true,
    reports: silence as Readonly<Record<string, ReachReport>>,
    ready: ["m2"],
    exitCodes: {} as Partial<Record<FenceAction, number>>,
    tookMs: 50,
    beforeLoss: async () => {},
  };

  const context = testContext(cluster, { reach: async () => new Map(Object.entries(now.reports)) });
  cluster.submit({ "x.service": "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n" }, "launched");

  const done: string[] = [];
  const { propose } = context;
  Object.assign(context, {
    propose: async (command: Command) => {
      if (command.kind === "lose" && command.proof.kind === "fence-device") {
        done.push(`${command.held.machine} is off: ${command.proof.device}`);
        await now.beforeLoss();
      }

      return propose(command);
    },
  });

  const fencing = createFencing({
    context,
    isReady: (machine) => now.ready.includes(machine),
    operate: (_, action, signal) =>
      new Promise((resolve, reject) => {
        done.push(action);
        signal.addEventListener("abort", () => reject(new Error("given up")));

        context.clock.after(now.tookMs, () => {
          if (action !== "status") now.isOn = action === "on";
          resolve({
            exitCode: now.exitCodes[action] ?? (action === "status" && !now.isOn ? 2 : 0),
            output: "",
          });
        });
      }),
  });

  const begin = async (): Promise<void> => {
    const unit = { unit: "x.service", exclusive: true, resources: [] };
    await context.propose({ kind: "set-fence", machine: "m1", device: { ...device, ...more } });

    await context.propose({
      kind: "place",
      machine: "m1",
      bootId: "boot-of-m1",
      units: [unit],
      reason: "test",
    });

    await context.propose({ kind: "suspect", machine: "m1", reason: "silence" });
    fencing.look(["m1"]);
  };

  const events = () => cluster.state.events.map(worded).map(({ message }) => message);
  return { now, context, fencing, done, begin, events };
}

test("silent everywhere: the intent is agreed on, then it is switched off, and that is confirmed", async () => {
  const { context, done, begin, events } = situation();
  await begin();
  await context.clock.advance(90);
  assert.equal(done, ["off", "status"]);
  assert.is(events().at(-1), "powering off machine m1 with fence_test plug=m1");

  await context.clock.advance(150);
  assert.equal(done, ["off", "status", "m1 is off: fence_test plug=m1"]);
});

test("with the lease of init, the device waits out a blackout of 5 s from the last answer", async () => {
  const { context, done, begin } = situation();
  await context.propose({ kind: "set-lease", lease: standardLease });
  context.controllers.set("m1", { lease: { sentUntilMs: () => 10_000 + standardLease.ttlMs } });
  await context.clock.advance(13_000);
  await begin();
  await context.clock.advance(15_500);
  assert.equal(done, []);

  await context.clock.advance(16_500);
  assert.is(done[0], "off");
});

test("it is left alone while one member gets a packet, and looked at again", async () => {
  const { now, context, done, begin } = situation();
  for (const reports of [{ ...silence, c: { m1: "packet" } }, { ...silence, c: {} }, { b: silence.b }, {}]) {
    now.reports = reports as never;
    await begin();
    await context.clock.advance(context.clock.now() + 1_000);
    assert.equal(done, [], JSON.stringify(reports));
  }

  now.reports = silence;
  await context.clock.advance(context.clock.now() + 1_000);
  assert.equal(done.slice(0, 2), ["off", "status"]);
});

test("nothing is switched off for nothing: not without an heir, nor once the machine is back", async () => {
  const { now, context, fencing, done, begin } = situation();
  now.ready = [];
  await begin();
  await context.clock.advance(1_000);
  now.ready = ["m1", "m2"];
  await context.clock.advance(2_000);
  await context.propose({ kind: "machine-up", machine: "m1", bootId: "boot-of-m1" });
  fencing.look(["m1"]);
  now.ready = ["m2"];
  await context.clock.advance(5_000);
  assert.equal(done, []);
});

test("a device that says off and means on, or says neither, proves nothing; it is tried again later", async () => {
  for (const exitCodes of [{ off: 1 }, { status: 0 }, { status: 1 }, { off: 2, status: 2 }]) {
    const { now, context, done, begin, events } = situation();
    now.exitCodes = exitCodes;
    await begin();
    await context.clock.advance(5_000);
    assert.not.ok(done.includes("m1 is off: fence_test plug=m1"), JSON.stringify(exitCodes));
    assert.match(events().at(-1)!, "fencing failed, waiting for the lease to expire: fence_test plug=m1");

    now.exitCodes = {};
    await context.clock.advance(15_000);
    assert.ok(done.includes("m1 is off: fence_test plug=m1"));
  }
});

test("a program that is still at it when the machine is back is given up", async () => {
  const { now, context, fencing, done, begin } = situation();
  now.tookMs = 8_000;
  await begin();
  await context.clock.advance(1_000);
  await context.propose({ kind: "machine-up", machine: "m1", bootId: "boot-of-m1" });
  fencing.look(["m1"]);
  await context.clock.advance(20_000);
  assert.equal(done, ["off"]);
});

test("a device can wait for a machine to come back by itself", async () => {
  const { context, done, begin } = situation({ delayMs: 2_000 });
  await begin();
  await context.clock.advance(1_900);
  assert.equal(done, []);

  await context.clock.advance(2_500);
  assert.is(done.length, 3);
});

test("a trial asks for the status; a real one switches off, listens, and switches on again", async () => {
  const { now, context, fencing, done, begin, events } = situation({ delayMs: 60_000 });
  await begin();

  const trial = async (isOff: boolean) => {
    const tried = fencing.test("m1", isOff, crypto.randomUUID());
    await context.clock.advance(context.clock.now() + 1_000);
    return tried;
  };

  assert.equal(await trial(false), { steps: ["status: on"], problem: null });
  const steps = ["status: on", "off: done", "status: off", "no member can reach the machine"];
  assert.equal(await trial(true), { steps: [...steps, "on: done", "status: on"], problem: null });
  assert.is(events().at(-1), "machine m1: fencing device test: powered off and on");

  now.reports = { ...silence, b: { m1: "banner" } };
  done.length = 0;

  assert.match(
    (await trial(true)).problem!,
    "the device appears to control a different machine: b can reach the machine",
  );
  assert.equal(done, ["status", "off", "status", "on"], "and that is switched on again");
});

test("a client that repeats its request gets the result of its first test", async () => {
  const { context, fencing, done, begin } = situation({ delayMs: 60_000 });
  await begin();

  const attempts = [fencing.test("m1", true, "key"), fencing.test("m1", true, "key")];
  assert.match(await fencing.test("m1", true, "other").then(String, String), "is being tested");

  await context.clock.advance(context.clock.now() + 1_000);
  attempts.push(fencing.test("m1", true, "key"));
  for (const { problem } of await Promise.all(attempts)) assert.is(problem, null);
  assert.equal(done, ["status", "off", "status", "on", "status"]);
});

test("a machine that is off is not reported as on because its units have changed meanwhile", async () => {
  const { now, context, begin, events } = situation();
  now.beforeLoss = async () => {
    now.beforeLoss = async () => {};
    const { generation = 0 } = context.view.state.placements.get("x.service") ?? {};
    const held = { machine: "m1", bootId: "boot-of-m1", units: [{ unit: "x.service", generation }] };
    await context.propose({ kind: "renew-generation", held, reason: "test" });
  };

  await begin();
  await context.clock.advance(2_000);

  assert.equal(
    events().filter((message) => message.includes("fencing failed")),
    [],
  );
  assert.not.ok(context.view.state.placements.has("x.service"));
});

test("a remembered answer of a machine that has died since does not prevent fencing", async () => {
  const reach = async (_machines, _members, _limitMs, isFresh) =>
    new Map(Object.entries(isFresh ? silence : { b: { m1: "packet" } }));

  assert.is(await findSignOfLife(testContext(testCluster("m1", "m2"), { reach }), "m1"), undefined);
});

test.run();
