import { rejects } from "node:assert/strict";
import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewMachine } from "../../../../src/api/views/machine.ts";
import { machine } from "../../cluster/state.ts";
import { leading } from "../leading.ts";

const plain = "[Service]\nExecStart=/bin/x\n";
const global = `${plain}[X-Fleet]\nGlobal=true\n`;

test("a witness gets no unit, also no global one, until it is an ordinary machine again", async () => {
  const { requests, leader, replica, machines, start, home, pass } = await leading({
    ...machine("m1"),
    isWitness: true,
  });
  await start({ "a.service": plain, "g.service": global });
  await rejects(requests.setDrained("m1", false, "undrain"), { code: "machine-is-witness" });
  await requests.enrol(machine("m1"), "without the setting");
  await pass(1000);
  assert.equal([home("a.service"), machines.m1.active.get("g.service")], [undefined, undefined]);
  assert.is(viewMachine(leader, replica.state.machines.get("m1"), null).drain, null);

  await requests.enrol({ ...machine("m1"), isWitness: false }, "ordinary");
  await pass(1000);
  assert.equal([home("a.service"), machines.m1.active.get("g.service")], ["m1", "active"]);
});

test("a machine becomes a witness only after its drain, and then stops its global units", async () => {
  const { requests, machines, start, home, pass } = await leading("m1", "m2");
  await start({ "a.service": plain, "g.service": global });

  const witness = { ...machine(home("a.service")), isWitness: true };
  await rejects(requests.enrol(witness, "early"), { code: "machine-not-empty" });
  await requests.setDrained(witness.id, true, "drain");
  await pass(10_000);
  await requests.enrol(witness, "drained");
  await pass(1000);
  assert.is.not(machines[witness.id].active.get("g.service"), "active");
});

test.run();
