import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { machine } from "../../core/cluster/state.ts";
import { leading } from "../../core/leader/leading.ts";

test("reasons and places have the names of machines", async () => {
  const { leader, requests, pass, start } = await leading("m1", "m2");
  await requests.enrol({ ...machine("m1"), name: "w1" }, "enrol");
  await start({ "a.service": "[Service]\nExecStart=/bin/a\n[X-Fleet]\nMachineMetadata=disk=ssd\n" });

  const reasons = viewUnit(leader, "a.service")?.reasons;
  assert.equal(
    reasons?.map(({ machine, machineName }) => [machine, machineName]),
    [
      ["m1", "w1"],
      ["m2", undefined],
    ],
  );

  await start({ "b.service": "[Service]\nExecStart=/bin/b\n[X-Fleet]\nMachineID=m1\n" });
  await pass(500);
  assert.is(viewUnit(leader, "b.service")?.machine?.name, "w1");
});

test.run();
