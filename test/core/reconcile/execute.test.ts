import { describeError } from "../../../src/util/error.ts";
import "../../member-features.ts";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { createExecutor } from "../../../src/core/reconcile/execute.ts";
import { createObservedUnits } from "../../../src/core/reconcile/observed-units.ts";
import { systemClock } from "../../../src/util/clock.ts";
import { createVirtualClock } from "../../tools/sim/clock.ts";
import { fakeMachine } from "../leader/link.ts";

async function executor(unit: string) {
  const machine = fakeMachine("m1");
  const sight = createObservedUnits(systemClock);
  const failures: string[] = [];
  const clock = createVirtualClock();

  const execute = createExecutor(clock, machine.link, sight, {
    release: async () => {},
    renewGeneration: async () => {},
    startSucceeded: async () => {},
    startEnded: () => {},
    startFailed: (name, _generation, error) => failures.push(`${name}: ${describeError(error)}`),
  });

  sight.note(unit, { text: "t", dropIn: "d" });

  const run = async (step: Parameters<typeof execute>[1]) => {
    const result = execute(unit, step).then(
      () => "done",
      (error) => error.message,
    );

    await new Promise(setImmediate); // It begins before time passes.
    await clock.advance(clock.now() + 10_000);
    return result;
  };

  return { machine, sight, failures, clock, run };
}

test("a unit that had failed is not called failed once its new start was asked for", async () => {
  const { sight, run } = await executor("x.service");
  sight.noteState({ name: "x.service", load: "loaded", active: "failed", sub: "failed" });
  assert.is(await run({ do: "start", generation: 2, exclusive: false, reason: "" }), "done");
  assert.is(sight.of("x.service").active, "inactive");
});

test("a timer that systemd refuses to start has not been started; a service that fails has", async () => {
  const timer = await executor("x.timer");
  timer.machine.results.set("start x.timer", "failed");
  assert.is(await timer.run({ do: "start", generation: 2, exclusive: false, reason: "" }), "done");
  assert.equal(timer.failures, ["x.timer: x.timer: systemd refused to start the unit"]);
  assert.not(timer.machine.started.has("x.timer"));

  const service = await executor("x.service");
  service.machine.results.set("start x.service", "failed");
  service.machine.become("x.service", "failed");
  assert.is(await service.run({ do: "start", generation: 2, exclusive: false, reason: "" }), "done");
  assert.equal(service.failures, []);
  assert.is(service.machine.started.get("x.service"), 2);
});

test("nothing is removed, and so nothing released, while a process is left, however often it is tried", async () => {
  const { machine, sight, run } = await executor("x.service");
  machine.become("x.service", "active");
  machine.unkillable.add("x.service");
  sight.noteState({ name: "x.service", load: "loaded", active: "failed", sub: "failed" });

  for (let tries = 0; tries < 2; tries++) {
    assert.match(await run({ do: "remove", reason: "" }), /processes remain/);
  }

  assert.not(machine.done.includes("remove"));
  assert.is(sight.of("x.service").text, "t");

  machine.unkillable.clear();
  assert.is(await run({ do: "remove", reason: "" }), "done");
});

test("what a timer started behind the leader's back is stopped before it counts as gone", async () => {
  const { machine, run } = await executor("x.service");
  machine.active.set("x.service", "active"); // its signal has not arrived yet
  assert.is(await run({ do: "remove", reason: "" }), "done");
  assert.is(machine.active.get("x.service"), "inactive");
});

test("a stop proves nothing while a container may have outlived it, or its client was killed", async () => {
  for (const [set, why] of [
    ["lasting", "its container is still running"],
    ["killed", "killed with SIGKILL"],
  ] as const) {
    const { machine, sight, run } = await executor("x.service");
    const outside = "out docker:x";
    await run({ do: "gate", generation: 7, where: undefined, outside, reason: "" });
    assert.equal(machine.done.slice(-2), [`outside x.service ${outside}`, "gate x.service"]);

    machine[set].add("x.service");
    assert.match(await run({ do: "stop", reason: "" }), why);
    assert.match(await run({ do: "release", generation: 7, reason: "" }), why);

    machine[set].clear();
    assert.is(await run({ do: "release", generation: 7, reason: "" }), "done");
    assert.is(sight.of("x.service").isOutside, false);
  }
});

test("what ends a moment after its client, or a daemon that answers late, does not fail a stop", async () => {
  const { machine, clock, run } = await executor("x.service");
  await run({ do: "gate", generation: 7, where: undefined, outside: "out docker:x", reason: "" });
  machine.lasting.add("x.service");
  clock.after(1_000, () => machine.lasting.clear());
  assert.is(await run({ do: "stop", reason: "" }), "done");
});

test("what somebody starts while its files are being removed does not outlive them", async () => {
  const { machine, run } = await executor("x.service");
  const { removeFiles } = machine.link;
  machine.link.removeFiles = async (paths) => {
    await removeFiles(paths);
    machine.active.set("x.service", "active");
  };

  assert.is(await run({ do: "remove", reason: "" }), "done");
  assert.is(machine.active.get("x.service"), "inactive");
});

test("a start that did not happen is not noted as one, for later leaders too", async () => {
  const { machine, failures, run } = await executor("x.service");
  machine.results.set("start x.service", "dependency");
  await run({ do: "start", generation: 7, exclusive: false, reason: "" });

  assert.equal(failures, [
    'x.service: x.service: systemd start job finished with result "dependency": a required unit did not start (see systemctl --failed on the machine)',
  ]);
  assert.is.not(machine.started.get("x.service"), 7);
});

test("systemd is reloaded for a pushed unit that it could not load, and only then", async () => {
  for (const isLoaded of [true, false]) {
    const { machine, run } = await executor("x.service");
    const { show } = machine.link;
    machine.link.show = async (unit) => ({ ...(await show(unit)), isLoaded });
    assert.is(await run({ do: "push", text: "[Service]\n", dropIn: "d", files: [], reason: "" }), "done");
    assert.is(machine.done.includes("reload"), !isLoaded);
  }
});

test("a unit that failed there in an earlier placement counts as loaded once its file is back", async () => {
  const { machine, sight, run } = await executor("x.service");
  machine.active.set("x.service", "failed");
  sight.noteState({ name: "x.service", load: "not-found", active: "failed", sub: "failed" });
  assert.is(await run({ do: "push", text: "[Service]\n", dropIn: "d", files: [], reason: "" }), "done");
  assert.equal([sight.of("x.service").state?.load, sight.of("x.service").active], ["loaded", "failed"]);
});

test("no gate is opened for a unit that something on the machine has changed", async () => {
  const { machine, run } = await executor("mnt-x.mount");
  const { show } = machine.link;
  machine.link.show = async (unit) => ({
    ...(await show(unit)),
    dropInPaths: ["/etc/systemd/system/mnt-x.mount.d/own.conf"],
  });

  const step = { do: "gate", generation: 7, where: "/mnt/x", outside: undefined, reason: "" } as const;
  assert.match(await run(step), "/etc/systemd/system/mnt-x.mount.d/own.conf modifies mnt-x.mount");
  assert.equal(machine.done, []);
});

test("a restart that an earlier leader carried out does not mark the new run for another restart", async () => {
  const { machine, sight, run } = await executor("x.service");
  const request = { generation: 2, invocation: "the former run" };
  sight.note("x.service", { request });
  machine.become("x.service", "active");

  assert.is(await run({ do: "restart", generation: 2, exclusive: false, reason: "" }), "done");
  assert.equal(sight.of("x.service").request, request);
  assert.not.ok(machine.done.includes("restart x.service"));
});

test.run();
