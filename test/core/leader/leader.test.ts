import { test } from "uvu";
import * as assert from "uvu/assert";
import { needrestartFile } from "../../../src/core/lease/machine-files.ts";
import { machine } from "../cluster/state.ts";
import { type Leading, leading } from "./leading.ts";
import { fakeMachine } from "./link.ts";

test("a machine that is removed and added again is ready at once", async () => {
  const { leader, requests, replica, machines, pass } = await leading("m1", "m2");
  for (let count = 0; count < 8; count++) {
    machines["m1"]!.link.close();
    machines["m1"] = fakeMachine("m1"); // As the next connection finds it.
    await pass(500);
  }

  await requests.removeMachine("m1", "remove");
  await pass(500);
  assert.is(replica.state.machines.has("m1"), false);

  machines["m1"] = fakeMachine("m1");
  await requests.enrol(machine("m1"), "add");
  await pass(500);
  assert.is(leader.controllers.get("m1")?.phase, "ready");
});

test("what ran on undisturbed while its machine was cut off is left as it is, unless it is to be another", async () => {
  const service = "[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineID=m2\n";

  const pidsKept = async (meanwhile: (cluster: Leading) => Promise<unknown>) => {
    const cluster = await leading("m1", "m2");
    await cluster.start({ "x.service": service });

    const comeBack = cluster.cutOff("m2");
    await cluster.pass(10_000);
    assert.is(cluster.home("x.service"), undefined);

    await meanwhile(cluster);
    const { done } = comeBack();
    await cluster.pass(5_000);
    assert.is(cluster.home("x.service"), "m2");
    return !done.some((step) => /^(stop|restart) x/.test(step));
  };

  assert.is(await pidsKept(async () => {}), true);
  assert.is(await pidsKept(({ start }) => start({ "x.service": `${service}# new\n` })), false);
  assert.is(await pidsKept(({ requests }) => requests.restart(["x.service"], "restart")), false);
});

test("what a machine has outside /run goes when it is removed, and a machine that refuses it is ready all the same", async () => {
  const { leader, requests, machines, pass } = await leading("m1", "m2");
  const { files } = machines["m1"]!;
  assert.ok(files.has(needrestartFile.path));

  await requests.removeMachine("m1", "remove");
  await pass(500);
  assert.is(files.has(needrestartFile.path), false);

  const refusing = fakeMachine("m1");
  const { writeFiles } = refusing.link;
  refusing.link.writeFiles = async (list) => {
    if (list.some(({ path }) => path.startsWith("/etc/"))) throw new Error("read-only");
    return writeFiles(list);
  };

  machines["m1"] = refusing;
  await requests.enrol(machine("m1"), "add");
  await pass(500);
  assert.is(leader.controllers.get("m1")?.phase, "ready");
});

test.run();
