import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";

const plain = "[Service]\nExecStart=/bin/x\n";
const exclusive = `${plain}[X-Flotilla]\nExclusive=yes\n`;

/** What a machine was told about a unit, from now on. */
const starts = (done: readonly string[], unit: string) =>
  done.filter((step) => step === `start ${unit}` || step === `restart ${unit}` || step === `stop ${unit}`);

test("restart gives a unit one new start, where it is", async () => {
  const { requests, replica, machines, start, home, pass } = await leading("m1", "m2");
  await start({ "a.service": plain, "b.service": exclusive });

  const before = { a: home("a.service") ?? "", b: home("b.service") ?? "" };
  const generation = replica.state.placements.get("a.service")?.generation ?? 0;
  for (const machine of Object.values(machines)) machine.done.length = 0;
  await requests.restart(["a.service", "b.service"], "again");
  await pass(1000);
  assert.is(home("a.service"), before.a);
  assert.is(home("b.service"), before.b);
  assert.ok((replica.state.placements.get("a.service")?.generation ?? 0) > generation);
  assert.equal(starts(machines[before.a]?.done ?? [], "a.service"), ["restart a.service"]);
  assert.equal(starts(machines[before.b]?.done ?? [], "b.service"), ["stop b.service", "start b.service"]);
});

test("a restart that is sent twice under its key is one", async () => {
  const { requests, machines, start, home, pass } = await leading("m1");
  await start({ "a.service": plain });

  const { done } = machines[home("a.service") ?? ""] ?? { done: [] };
  done.length = 0;
  await requests.restart(["a.service"], "same");
  await pass(1000);
  await requests.restart(["a.service"], "same");
  await pass(1000);
  assert.equal(starts(done, "a.service"), ["restart a.service"]);
});

test("what needs a unit starts again along with it", async () => {
  const { requests, machines, start, home, pass } = await leading("m1");
  await start({ "base.service": plain, "user.service": `[Unit]\nRequires=base.service\n${plain}` });

  const { done } = machines[home("base.service") ?? ""] ?? { done: [] };
  done.length = 0;
  await requests.restart(["base.service"], "base");
  await pass(1000);
  assert.is(starts(done, "base.service").length, 1);
  assert.is(starts(done, "user.service").length, 1);
});

test("a global unit restarts on every machine", async () => {
  const { requests, machines, start, pass } = await leading("m1", "m2");
  await start({ "g.service": `${plain}[X-Fleet]\nGlobal=true\n` });
  for (const machine of Object.values(machines)) machine.done.length = 0;
  await requests.restart(["g.service"], "global");
  await pass(1000);

  for (const { done } of Object.values(machines)) {
    assert.equal(starts(done, "g.service"), ["restart g.service"]);
  }
});

test("all or none: one that is not loaded, or not known, and nothing restarts", async () => {
  const { requests, replica, start } = await leading("m1");
  await start({ "a.service": plain });
  await requests.submit([{ name: "b.service", text: plain }], { desired: undefined, replace: false }, "b");

  const before = JSON.stringify([...replica.state.placements]);
  for (const [names, code] of [
    [["a.service", "b.service"], "unit-inactive"],
    [["a.service", "c.service"], "unit-not-found"],
  ] as const) {
    assert.is(await requests.restart(names, code).catch((error) => error.code), code);
  }

  assert.is(JSON.stringify([...replica.state.placements]), before);
});

test.run();
