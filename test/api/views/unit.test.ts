import { test } from "uvu";
import * as assert from "uvu/assert";
import { viewUnit } from "../../../src/api/views/unit.ts";
import { leading } from "../../core/leader/leading.ts";
import { holdStop } from "../../core/leader/link.ts";

const unit = "agent.service";

test("a destroyed global unit is there until every machine that is reached has stopped it", async () => {
  const { leader, machines, requests, pass, start } = await leading("m1", "m2", "m3");
  await start({ [unit]: "[Service]\nExecStart=/bin/agent\n[X-Fleet]\nGlobal=true\n" });

  const where = () => viewUnit(leader, unit)?.observed.map(({ machine }) => machine.id);
  assert.equal(where(), ["m1", "m2", "m3"]);

  machines["m3"]!.link.close();
  const release = holdStop(machines["m2"]!, unit);
  await requests.destroy([unit], "destroy");
  await pass(1_000);
  assert.equal(where(), ["m2"]);
  assert.ok(viewUnit(leader, unit)?.isDestroyed);

  const { changed, revision } = leader.watchers;
  const told = changed([unit], revision(), new AbortController().signal);
  release();
  await pass(1_000);
  await told;
  assert.is(where(), undefined);
});

test("a global unit that fits no machine has the reason of each at once", async () => {
  const { leader, start } = await leading("m1", "m2");
  await start({
    [unit]: "[Service]\nExecStart=/bin/x\n[X-Fleet]\nGlobal=true\nMachineMetadata=region=west\n",
  });

  const reasons = viewUnit(leader, unit)?.reasons ?? [];
  assert.equal(
    reasons.map(({ machine }) => machine),
    ["m1", "m2"],
  );

  for (const { message } of reasons) assert.match(message, "region");
});

test("a unit that waits where it is for one without a machine says so", async () => {
  const { leader, start, pass } = await leading("m1");
  await start({ "job.timer": "[Timer]\nOnCalendar=daily\n" });
  await start({ "job.service": "[Service]\nExecStart=/bin/x\n[X-Fleet]\nMachineMetadata=disk=none\n" });
  await pass(1_000);

  const { machine, reasons } = viewUnit(leader, "job.timer");
  assert.is(machine.id, "m1");
  assert.equal(reasons, [
    {
      machine: "m1",
      constraint: "missing",
      message: "the unit requires job.service, which is not placed on any machine",
    },
  ]);
});

test.run();
