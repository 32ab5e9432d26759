import { test } from "uvu";
import * as assert from "uvu/assert";
import { worded } from "../../../../src/core/cluster/events.ts";
import { machine } from "../../cluster/state.ts";
import { leading } from "../leading.ts";

const service = "[Service]\nExecStart=/bin/x\n";

/** m1 has an ordinary unit and a global one, is cut off, and removed. */
async function removal() {
  const cluster = await leading("m1", "m2");
  const { start, cutOff, requests, pass, home } = cluster;
  await start({ "x.service": service, "all.service": `${service}[X-Fleet]\nGlobal=true\n` });

  const from = home("x.service")!;
  const comeBack = cutOff(from);
  await pass(500);
  await requests.removeMachine(from, "remove");
  await pass(10_000);

  return { ...cluster, from, comeBack };
}

test("what runs on where a machine was cut off and removed is stopped when it is back", async () => {
  const { replica, from, comeBack, pass } = await removal();
  assert.is(replica.state.machines.has(from), false);

  const { message = "" } = replica.state.events.map(worded).find(({ kind }) => kind === "removed") ?? {};
  assert.match(message, "x.service, all.service may still be running there");

  const { active, done } = comeBack();
  await pass(10_000);
  assert.equal([active.get("x.service"), active.get("all.service")], ["inactive", "inactive"]);
  assert.is(replica.state.loose.size, 0);

  const count = done.length;
  await pass(60_000);
  assert.is(done.length, count, "it is left alone from then on");
});

test("a machine that is added again before it is back has one connection, and its units where they belong", async () => {
  const { leader, requests, from, comeBack, pass } = await removal();
  await requests.enrol(machine(from), "add");

  const { active } = comeBack();
  await pass(10_000);
  assert.is(leader.controllers.get(from)?.phase, "ready");
  assert.equal([active.get("x.service"), active.get("all.service")], ["inactive", "active"]);
});

test("nobody looks any more for a machine that a person said is dead, or whose address another one has", async () => {
  for (const end of ["dead", "replaced"]) {
    const { requests, from, comeBack, pass } = await removal();
    if (end === "dead") await requests.confirmDead(from, null, "ann", "dead");
    else await requests.enrol(machine("m3", { address: machine(from).address }), "add");

    const { done } = comeBack();
    await pass(60_000);
    assert.equal(done, []);
  }
});

test.run();
