import { test } from "uvu";
import * as assert from "uvu/assert";
import { restoreState } from "../../../../src/core/cluster/restore.ts";
import { setUpMachine } from "../../../../src/core/leader/machines/controller.ts";
import { dropIn, dropInPath } from "../../../../src/core/lease/drop-in.ts";
import { machineFiles } from "../../../../src/core/lease/machine-files.ts";
import { unitFilePath } from "../../../../src/core/lease/paths.ts";
import { memoryProtectionFiles } from "../../../../src/core/machine/memory-protection.ts";
import { shutdownFiles } from "../../../../src/core/machine/systemd/shutdown.ts";
import { testCluster } from "../../cluster/state.ts";
import { fakeMachine, holdStop } from "../link.ts";
import { testContext } from "../test-context.ts";

const text = "[Service]\nExecStart=/bin/x\n[X-Flotilla]\nExclusive=yes\n";

/** m1 has x.service, which is placed on m2. */
function intruded() {
  const cluster = testCluster("m1", "m2");
  cluster.submit({ "x.service": text }, "launched");

  const context = testContext(cluster);
  const found = fakeMachine("m1");
  found.files.set(unitFilePath("x.service"), text);
  found.files.set(dropInPath("x.service"), dropIn({ name: "x.service", text, isExclusive: true }));
  found.active.set("x.service", "active");

  const { link } = found;
  Object.assign(link.inventory, { units: ["x.service"] });
  return { cluster, context, machine: found, link };
}

const settled = async <T>(promise: Promise<T>, context: ReturnType<typeof testContext>) => {
  const outcome = promise.then(
    (value) => ({ value, error: undefined }),
    (error) => ({ value: undefined, error }),
  );

  await context.clock.advance(context.clock.now() + 2000);
  return outcome;
};

test("an intruder is stopped before the machine is ready", async () => {
  const { context, machine, link } = intruded();
  const { error } = await settled(
    setUpMachine(context, "m1", link, [], () => {}),
    context,
  );
  assert.is(error, undefined);
  assert.is(machine.active.get("x.service"), "inactive");
  assert.is(machine.files.has(unitFilePath("x.service")), false);

  // The stop is told as a change of state: that sets off nothing beside the work that is under way.
  assert.equal(
    machine.done.filter((step) => step.includes("x.service") || step === "remove"),
    ["stop x.service", "stop x.service", "remove", "remove", "forget x.service"],
  );
});

test("a lease that is held is renewed once intruders are gone, and before a reload that may take longer", async () => {
  const { context, machine, link } = intruded();
  machine.active.set("flotilla-lease.target", "active");

  const { error } = await settled(
    setUpMachine(context, "m1", link, [], () => machine.done.push("held")),
    context,
  );
  assert.is(error, undefined);

  const order = ["stop x.service", "held", "start flotilla-guard@a.service"].map((step) =>
    machine.done.lastIndexOf(step),
  );
  assert.equal(
    order,
    [...order].sort((a, b) => a - b),
  );
  assert.is(machine.done.filter((step) => step === "held").length, 1);
});

test("a machine whose systemd refuses to reload becomes ready, unless an intruder was running", async () => {
  const setUp = async (state: string, isExclusive: boolean) => {
    const { context, machine, link } = intruded();
    const pushed = dropIn({ name: "x.service", text, isExclusive });

    for (const file of [
      ...machineFiles(context.view.state.lease),
      ...shutdownFiles(),
      ...memoryProtectionFiles(false),
    ]) {
      machine.files.set(file.path, file.text);
    }

    machine.files.set(dropInPath("x.service"), pushed);
    machine.active.set("x.service", state);

    const { show } = link;
    link.show = async (name) => ({ ...(await show(name)), needDaemonReload: true });
    link.reload = () => Promise.reject(new Error("Refusing to reload, not enough space available"));

    const { value } = await settled(
      setUpMachine(context, "m1", link, [], () => {}),
      context,
    );
    assert.is.not(value?.observedUnits.of("x.service").dropIn, pushed);
    return value !== undefined;
  };

  assert.equal(
    [await setUp("active", false), await setUp("inactive", true), await setUp("active", true)],
    [true, true, false],
  );
});

test("a machine that is shutting down when a leader comes to it is not taken for one that stays", async () => {
  for (const earlier of [
    { kind: "suspect", machine: "m1", reason: "its leader was shut down first" },
    { kind: "drain", machine: "m1", bootId: "boot-of-m1" },
  ] as const) {
    const { context, link } = intruded();
    link.isLeaving = async () => true;
    await context.propose(earlier);

    const { error } = await settled(
      setUpMachine(context, "m1", link, [], () => {}),
      context,
    );
    assert.is(error, undefined);
    assert.is(context.view.state.machines.get("m1")?.status, "draining");
  }
});

test("a machine that is reached again during its shutdown is never reported as up", async () => {
  const { cluster, context, link } = intruded();
  link.isLeaving = async () => true;
  await context.propose({ kind: "drain", machine: "m1", bootId: "boot-of-m1" });
  await context.propose({ kind: "suspect", machine: "m1", reason: "no connection" });

  const known = cluster.state.events.length;
  await settled(
    setUpMachine(context, "m1", link, [], () => {}),
    context,
  );

  assert.is(cluster.state.machines.get("m1")?.status, "draining");
  assert.equal(cluster.state.events.slice(known), []);
});

test("a new leader renews the lease of a machine that shuts down while its service is still stopping", async () => {
  const { context, machine, link } = intruded();
  const units = [{ unit: "x.service", exclusive: true, resources: [] }];
  await context.propose({ kind: "place", machine: "m1", bootId: "boot-of-m1", units, reason: "" });
  await context.propose({ kind: "drain", machine: "m1", bootId: "boot-of-m1" });
  link.isLeaving = async () => true;
  machine.active.set("flotilla-lease.target", "active");
  holdStop(machine, "x.service");
  void setUpMachine(context, "m1", link, [], () => machine.done.push("held"));
  await context.clock.advance(1_000);
  assert.ok(machine.done.includes("held"));
});

test("an intruder is stopped on the failover target of a suspect machine, too", async () => {
  const { context, machine, link } = intruded();
  const unit = { unit: "x.service", exclusive: true, resources: [] };
  await context.propose({ kind: "place", machine: "m2", bootId: "boot-of-m2", units: [unit], reason: "" });
  context.view.failoverTargets.set("x.service", "m1");

  const { error } = await settled(
    setUpMachine(context, "m1", link, [], () => {}),
    context,
  );
  assert.is(error, undefined);
  assert.is(machine.active.get("x.service"), "inactive");
});

test("an attendance that failed leaves nothing behind that could release a unit later", async () => {
  const { cluster, context, machine, link } = intruded();
  machine.unkillable.add("x.service"); // Every stop is told as a state change, and fails.

  const { error } = await settled(
    setUpMachine(context, "m1", link, [], () => {}),
    context,
  );
  assert.match(error.message, /processes remain|could not stop units/);

  link.close();

  // Another connection has cleaned it, and the unit has come to m1 by right; now nothing wants it any more.
  const unit = { unit: "x.service", exclusive: true, resources: [] };
  await context.propose({ kind: "place", machine: "m1", bootId: "boot-of-m1", units: [unit], reason: "" });
  await context.propose({ kind: "set-desired", names: ["x.service"], desired: "inactive", again: [] });
  await context.clock.advance(120_000);
  assert.is(cluster.state.placements.has("x.service"), true, "released by nobody who saw it");
});

/** A cluster restored from one in which m1 had x.service: it is found there behind a gate of this generation. */
function adopted(gateOf: (placed: number) => number | undefined) {
  const { cluster, context, machine, link } = intruded();
  const unit = { unit: "x.service", exclusive: true, resources: [] };
  cluster.do({ kind: "place", machine: "m1", bootId: "boot-of-m1", units: [unit], reason: "" });

  const { generation } = cluster.state.placements.get("x.service")!;
  Object.assign(cluster.state, restoreState(cluster.state, "new", { savedAt: 0, at: 0 }));
  context.view.update(["x.service"]);

  const gate = gateOf(generation);
  if (gate !== undefined) {
    Object.assign(link.inventory, {
      isLeaseActive: true,
      gates: new Map([["x.service", gate]]),
      started: new Map([["x.service", gate]]),
    });

    machine.active.set("flotilla-lease.target", "active");
  }

  return { cluster, context, machine, link };
}

test("an adopted machine keeps what runs there as the restored state knows it", async () => {
  const { cluster, context, machine, link } = adopted((placed) => placed);
  const { error } = await settled(
    setUpMachine(context, "m1", link, [], () => {}),
    context,
  );
  assert.is(error, undefined);
  assert.is(machine.active.get("x.service"), "active");
  assert.equal(cluster.state.restored?.machines["m1"], { standing: "adopted", found: ["x.service"] });
});

test("an adopted machine's unit that was started anew since is stopped, and not started before all are adopted", async () => {
  for (const gateOf of [(placed: number) => placed + 7, () => undefined]) {
    const { cluster, context, machine, link } = adopted(gateOf);
    const { value, error } = await settled(
      setUpMachine(context, "m1", link, [], () => {}),
      context,
    );
    assert.is(error, undefined);
    assert.is(machine.active.get("x.service"), "inactive");
    assert.is(cluster.state.restored?.machines["m1"]?.standing, "adopted");

    value?.queue.settle("x.service");
    machine.become("flotilla-lease.target", "active");
    await context.clock.advance(context.clock.now() + 1000);

    assert.equal(
      machine.done.filter((step) => step.startsWith("gate") || step.startsWith("start x")),
      [],
    );

    await context.propose({ kind: "machine-up", machine: "m2", bootId: "boot-of-m2" });
    await context.propose({ kind: "account", machine: "m2", bootId: "boot-of-m2", found: [] });
    value?.queue.settle("x.service");
    await context.clock.advance(context.clock.now() + 1000);
    assert.is(machine.active.get("x.service"), "active");
  }
});

test.run();
