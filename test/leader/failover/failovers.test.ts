import { test } from "uvu";
import * as assert from "uvu/assert";
import { leading } from "../leading.ts";

const unit = "db.service";
const service = "[Service]\nExecStart=/bin/db\n[X-Flotilla]\nExclusive=yes\n";

/** The units lose m1, and `failing` cannot start on the `unfit` machines. */
async function failover(unfit: string[], units = { [unit]: service }, failing = unit) {
  const cluster = await leading("m1", "m2", "m3");
  await cluster.start(units);
  for (const id of unfit) cluster.machines[id].results.set(`start ${failing}`, "dependency");
  cluster.cutOff("m1");
  await cluster.pass(20_000);
  return { ...cluster, path: () => cluster.replica.state.stays.get(unit).map(({ machine }) => machine) };
}

test("a failover that cannot start continues after a proven stop", async () => {
  const { path, machines, replica } = await failover(["m2"]);
  assert.equal(path(), ["m1", "m2", "m3"]);
  assert.is(machines.m3.active.get(unit), "active");
  assert.is(replica.state.stays.get(unit)[1].left.proof, "stopped");
});

test("a unit that starts nowhere moves slowly, and not for ever", async () => {
  const { path, pass, replica } = await failover(["m2", "m3"]);
  await pass(30_000);
  assert.equal(path(), ["m1", "m2", "m3"]);
  await pass(900_000);
  assert.is(replica.state.events.filter(({ kind }) => kind === "moving").length, 9);
});

test("a failure after a completed failover moves nothing", async () => {
  const { path, pass, machines } = await failover([]);
  machines.m2.become(unit, "failed");
  await pass(30_000);
  assert.equal(path(), ["m1", "m2"]);
});

test("OnFailure=stay stays, and so does a service whose sidecar fails", async () => {
  assert.equal((await failover(["m2"], { [unit]: `${service}OnFailure=stay\n` })).path(), ["m1", "m2"]);
  const units = { [unit]: service, "side.service": `${service}[X-Fleet]\nMachineOf=${unit}\n` };
  assert.equal((await failover(["m2"], units, "side.service")).path(), ["m1", "m2"]);
});

test.run();
